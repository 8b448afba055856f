//! RenderArtifacts count the references to a chart's tag, and delete the tag when it has none.
//!
//! One actor writes the artifact and its bindings. It decides on a [`View`], which combines the cache with its own
//! [pending writes](crate::store::pending::PendingWrite), so that it never forgets a write while the watch lags. [`bind`],
//! [`unbind`] and [`open_push`] answer requests. Between requests, [`next`] returns one step at a time, up to
//! [`ArtifactStep::Wait`].

mod cached;
mod cleanup;
mod copies;
mod earlier_versions;
mod events;
mod former_hosts;
mod marks;
mod memory;
mod next;
mod options;
mod pruning;
mod repointing;
mod requests;
mod same_tag;
mod second_writer;
mod stand_ins;
mod teardown;
mod triggers;
mod view;

pub(crate) use cached::PULLABLE;
pub use cached::{CachedRenderArtifact, RENDER_ARTIFACT};
pub use cleanup::{CleanupProblem, Delay};
pub use former_hosts::{Comparison, FormerHosts};
pub use marks::{Mark, is_replaced, kept_by_mark, mark_in};
pub use memory::{ArtifactMemory, BackgroundTask, TagCheck, Ticket, UNANSWERED_WRITE, Written};
pub use next::{ArtifactStep, FOREIGN_CHART, next};
pub use options::ArtifactOptions;
pub use repointing::repointed;
pub use requests::{
    BindDecision, BindingChange, Owner, PushDecision, PushRequest, UnbindDecision, bind, not_marked_replaced,
    open_push, pin, release, to_repoint, unbind,
};
pub use same_tag::{duplicate, on_other_hosts, others};
pub use second_writer::{Claim, Verdict, witnesses};
pub use stand_ins::stand_ins;
pub use teardown::{deleted_crd, may_be_teardown};
pub use view::{Bindings, View};
