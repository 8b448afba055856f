//! Finalizers and annotations.

/// Finalizer of a Target, until its tasks and bindings are gone.
pub const TARGET_FINALIZER: &str = "solar.opendefense.cloud/target-finalizer";
/// Finalizer of a RenderArtifact, until its tag is deleted.
pub const RENDER_ARTIFACT_FINALIZER: &str = "solar.opendefense.cloud/render-artifact-finalizer";
/// Finalizer of a ComponentVersion.
pub const COMPONENT_VERSION_FINALIZER: &str = "solar.opendefense.cloud/componentversion-finalizer";
/// Finalizer that earlier versions added to Releases. It is only removed.
pub const RELEASE_FINALIZER: &str = "solar.opendefense.cloud/release-finalizer";
/// Finalizer of a Profile, until its bindings are gone.
pub const PROFILE_FINALIZER: &str = "solar.opendefense.cloud/profile-finalizer";
/// Finalizer that earlier versions added to ReleaseBindings. It is only removed.
pub const RELEASE_BINDING_FINALIZER: &str = "solar.opendefense.cloud/releasebinding-finalizer";
/// Finalizer that earlier versions added to RegistryBindings. It is only removed.
pub const REGISTRY_BINDING_FINALIZER: &str = "solar.opendefense.cloud/registrybinding-finalizer";
/// Protects a Registry while a Target, RegistryBinding or RenderArtifact refers to it.
pub const REGISTRY_REF_FINALIZER: &str = "solar.opendefense.cloud/registry-ref";
/// Protects a ComponentVersion while a Release refers to it.
pub const COMPONENT_VERSION_REF_FINALIZER: &str = "solar.opendefense.cloud/componentversion-ref";
/// Protects a Component while a ComponentVersion refers to it.
pub const COMPONENT_REF_FINALIZER: &str = "solar.opendefense.cloud/component-ref";
/// Protects a Release while a Profile or ReleaseBinding refers to it.
pub const RELEASE_REF_FINALIZER: &str = "solar.opendefense.cloud/release-ref";

/// The value `"true"` suspends a Target: it can only be deleted.
pub const SUSPEND_ANNOTATION: &str = "solar.opendefense.cloud/suspend";
/// Beside [`SUSPEND_ANNOTATION`]: why the Target is suspended.
pub const SUSPEND_REASON_ANNOTATION: &str = "solar.opendefense.cloud/suspend-reason";
/// On a Release: the revision that is meant to remove all its workloads, or all its objects.
pub const ALLOW_EMPTY_ANNOTATION: &str = "solar.opendefense.cloud/allow-empty";
/// A new value on a Target requests a reconcile. On a Registry or a Component, it requests a scan.
pub const RECONCILE_ANNOTATION: &str = "solar.opendefense.cloud/reconcile";
/// A new value on a RenderTask or Target requests another attempt after a final failure.
pub const RENDER_REQUEST_ANNOTATION: &str = "solar.opendefense.cloud/render-request";
/// On a Target, followed by a unique name: the identity with which the cluster runs that workload. Empty if it runs none.
pub const IDENTITY_ANNOTATION_PREFIX: &str = "identity.solar.opendefense.cloud/";
/// On a Target: a bootstrap version that its cluster has installed. It replaces the report that a removal waits for.
pub const CONFIRM_REMOVAL_ANNOTATION: &str = "solar.opendefense.cloud/confirm-removal";
/// On a Target, followed by a hash: `confirm-removal` has released a workload. The controller removes it afterwards.
pub const REMOVAL_ANNOTATION_PREFIX: &str = "removal.solar.opendefense.cloud/";
/// On the RenderTask of a bootstrap chart: the uid of the Target that has created it. A restore changes the owner only.
pub const CREATED_BY_ANNOTATION: &str = "solar.opendefense.cloud/created-by";
/// A new value on a Target gives it a new id as the writer of its charts. `recover` sets it.
pub const WRITER_ANNOTATION: &str = "solar.opendefense.cloud/writer";
/// On a Target, and on its bootstrap charts: a login that is encrypted to the key of its agent. `recover` sets it.
pub const LOGIN_ANNOTATION: &str = "solar.opendefense.cloud/login";
/// On a Target: when `agent-account --revoke` last ran, in RFC 3339. Its charts forget what earlier reports have said.
pub const REVOKED_ANNOTATION: &str = "solar.opendefense.cloud/revoked";
/// On a bootstrap chart: its [`ChartRecord`](crate::ChartRecord) without the login, as JSON.
pub const RECORD_ANNOTATION: &str = "solar.opendefense.cloud/record";
/// On a RenderArtifact: another management cluster is in charge of its tag, so the tag is never deleted.
pub const REPLACED_ANNOTATION: &str = "solar.opendefense.cloud/replaced";
/// A new value on a ComponentVersion requests a check at once.
pub const AVAILABILITY_RECHECK_ANNOTATION: &str = "solar.opendefense.cloud/availability-recheck";
/// The span that caused the latest change of a RenderTask or another object, in the W3C format `traceparent`.
pub const TRACE_PARENT_ANNOTATION: &str = "solar.opendefense.cloud/traceparent";
/// On a RenderBinding whose chart was replaced: the last bootstrap version that used it.
pub const LAST_BOOTSTRAP_ANNOTATION: &str = "solar.opendefense.cloud/last-bootstrap-version";
/// On a RenderBinding whose chart was replaced: when the bootstrap chart without it was ready.
pub const REPLACED_AT_ANNOTATION: &str = "solar.opendefense.cloud/replaced-at";
/// On a Release: a copy of the cursor in `status.rollout`, for backups without status. The controller sets it.
pub const ROLLOUT_ANNOTATION: &str = "solar.opendefense.cloud/rollout";
/// On a Release: the last request of `rollout undo` or `rollout resume`, as JSON.
pub const ROLLOUT_REQUEST_ANNOTATION: &str = "solar.opendefense.cloud/rollout-request";
/// On a Release: who has last paused, resumed or undone its rollout with a command.
pub const ORDERED_BY_ANNOTATION: &str = "solar.opendefense.cloud/ordered-by";
/// A new value on a Release lets it replace the workloads that Targets hold after a restore.
pub const ACCEPT_RESTORE_ANNOTATION: &str = "solar.opendefense.cloud/accept-restore";
/// On a Release, as `VERSION DIGEST`: that version of its chart takes this new content of its tag.
pub const ACCEPT_CONTENT_ANNOTATION: &str = "solar.opendefense.cloud/accept-content";
/// On a ReleaseRevision: the range in `spec.chart.version` with which it was made. An undo returns to it.
pub const RANGE_ANNOTATION: &str = "solar.opendefense.cloud/range";
/// On a ComponentVersion from a Helm repository: the digest that the index had for it.
pub const INDEX_DIGEST_ANNOTATION: &str = "solar.opendefense.cloud/index-digest";
/// On a Target or a Release, with any name after it: an address that the page links to, such as that of a dashboard.
pub const LINK_ANNOTATION_PREFIX: &str = "link.solar.opendefense.cloud/";
/// On a Release from `build` or `apply`, on a Target from `apply`, and on the revision that came with it: the commit, with `-dirty` if tracked files had changed.
pub const SOURCE_COMMIT_ANNOTATION: &str = "solar.opendefense.cloud/source-commit";
/// Beside [`SOURCE_COMMIT_ANNOTATION`]: the subject of the commit.
pub const SOURCE_SUBJECT_ANNOTATION: &str = "solar.opendefense.cloud/source-subject";
/// Beside [`SOURCE_COMMIT_ANNOTATION`]: the address of the repository, without credentials.
pub const SOURCE_REPOSITORY_ANNOTATION: &str = "solar.opendefense.cloud/source-repository";
/// On a Release or a Target from `apply`: the commit, and a hash of the content that it has. An edit outside git no longer fits that hash.
pub const SOURCE_CONTENT_ANNOTATION: &str = "solar.opendefense.cloud/source-content";
/// On a ReleaseRevision that no commit has brought: `patch`, `range` or `targets`.
pub const SOURCE_CHANGE_ANNOTATION: &str = "solar.opendefense.cloud/source-change";
/// On a Release whose chart `build` has made: the folder, from the root of the checkout.
pub const SOURCE_FOLDER_ANNOTATION: &str = "solar.opendefense.cloud/source-folder";
/// Beside [`SOURCE_FOLDER_ANNOTATION`]: the file with the Release.
pub const SOURCE_FILE_ANNOTATION: &str = "solar.opendefense.cloud/source-file";
/// On a Release from `build` with variants, and on its revision: JSON with a number for each name. Names of one folder have the same.
pub const SOURCE_VARIANTS_ANNOTATION: &str = "solar.opendefense.cloud/source-variants";
/// On a Kustomization in a chart from `build`: the `NAMESPACE/NAME` of the Secret that it decrypts. On the HelmRelease of such a chart: `true`.
pub const DECRYPTS_ANNOTATION: &str = "solar.opendefense.cloud/decrypts";
/// On an object from `apply`: the name of its set.
pub const SET_LABEL: &str = "solar.opendefense.cloud/set";
/// Beside [`SET_LABEL`]: the set, and hashes of the manifest that was applied last.
pub const APPLIED_ANNOTATION: &str = "solar.opendefense.cloud/applied";
/// On a Release: further images that `export` takes, separated by commas or white space.
pub const IMAGES_ANNOTATION: &str = "solar.opendefense.cloud/images";
/// On a Release: the images that `export` leaves out. A name without a tag or a digest stands for all versions.
pub const SKIP_IMAGES_ANNOTATION: &str = "solar.opendefense.cloud/skip-images";
/// On the OCIRepository `bootstrap` of a cluster: the fingerprints of the certificates that were applied with it.
pub const TRUSTED_KEYS_ANNOTATION: &str = "solar.opendefense.cloud/trusted-keys";
/// On a Registry: the last webhooks that replicas on standby have received. The controller sets it.
pub const WEBHOOK_HINTS_ANNOTATION: &str = "solar.opendefense.cloud/webhook-hints";
/// Followed by a hash, on the object of work that runs alone: the number of its attempts, and a time. The controller removes it afterwards.
pub const INTERRUPTED_ANNOTATION_PREFIX: &str = "interrupted.solar.opendefense.cloud/";
/// On a discovered ComponentVersion: the name of its Component, cut to 63 characters.
pub const COMPONENT_LABEL: &str = "solar.opendefense.cloud/component";
/// On a discovered ComponentVersion: 63 digits of the digest of its tag. SolAr's scans leave it empty.
pub const DIGEST_LABEL: &str = "solar.opendefense.cloud/digest";
/// On a discovered ComponentVersion: the digest of the values template before it was rendered.
pub const VALUES_TEMPLATE_ANNOTATION: &str = "solar.opendefense.cloud/values-template-digest";
/// On a Target in `dev`: gives it a simulated cluster, which is `running`, `pulling`, `failing`, `crashing` or `silent`.
pub const SIMULATE_LABEL: &str = "solar.opendefense.cloud/simulate";

/// On the ComponentVersion of a package: the tag of its chart.
pub const PACKAGE_CHART_ANNOTATION: &str = "solar.opendefense.cloud/package-chart";
/// `"true"` on a Secret: PackageRevisions may send it to git servers.
pub const GIT_CREDENTIALS_LABEL: &str = "solar.opendefense.cloud/git-credentials";
/// On a PackageRevision: a new value asks for its content to be rendered.
pub const PACKAGE_RENDER_REQUEST_ANNOTATION: &str = "porch.kpt.dev/render-request";
/// `"true"` on a PackageRevision: its files are written after a failed rendering too.
pub const PUSH_ON_RENDER_FAILURE_ANNOTATION: &str = "porch.kpt.dev/push-on-render-failure";
/// `"true"` on the latest published revision of a package.
pub const LATEST_REVISION_LABEL: &str = "porch.kpt.dev/latest-revision";
/// On a PackageRevision that is created as Published: the number that it gets.
pub const REVISION_NUMBER_ANNOTATION: &str = "solar.opendefense.cloud/revision-number";
/// On a PackageRevision that is created as Published: its own name, to confirm that `spec.source` gives its final files.
pub const UNEDITED_ANNOTATION: &str = "solar.opendefense.cloud/unedited";
/// On a PackageRevision from Helm: the hash of its name and its files, to confirm that git has them.
pub const CONFIRM_FILES_ANNOTATION: &str = "solar.opendefense.cloud/confirm-files";
/// On published PackageRevisions: the highest revision number of the package so far, after the name of the package.
pub const HIGHEST_REVISION_ANNOTATION: &str = "solar.opendefense.cloud/highest-revision";
/// On a PackageRevision: the content that the render request of this controller stands for.
pub const REQUESTED_CONTENT_ANNOTATION: &str = "solar.opendefense.cloud/requested-content";
/// On PackageRevisionResources: which request the content answers, and its hash.
pub const RENDERED_CONTENT_ANNOTATION: &str = "solar.opendefense.cloud/rendered-content";
/// The manifest that `kubectl apply` has last applied on the client.
pub const LAST_APPLIED_ANNOTATION: &str = "kubectl.kubernetes.io/last-applied-configuration";
