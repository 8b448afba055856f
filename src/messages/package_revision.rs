//! Messages to the actor of a PackageRevision.

use solar_core::package_revision::CachedPackageContent;
use solar_core::render_task::JobOutcome;
use solar_core::store::pending::PendingWrite;

use super::render_pool::Admission;

/// A message to the actor of a PackageRevision.
#[derive(Clone, Debug)]
pub enum PackageRevisionMessage {
    /// Whether the job was admitted.
    Admission(Admission),
    /// The job has ended.
    JobEnded {
        /// Uid of the PackageRevision that the job was for.
        uid: Box<str>,
        /// How it ended.
        outcome: JobOutcome,
        /// The content as the job last wrote or read it. The watch may be behind.
        content: Option<PendingWrite<CachedPackageContent>>,
        /// The render request that the result answers.
        answered: String,
    },
    /// The actor of the package could not write the revision number, and will try again.
    NotPublished {
        /// Why, for users.
        cause: String,
    },
    /// The actor of the package does not publish the revision, because its files differ from their manifest.
    Refused {
        /// Why, for users.
        cause: String,
    },
}
