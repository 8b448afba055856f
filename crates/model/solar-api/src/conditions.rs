//! Condition types and reasons. Each type has a module.
//!
//! The lists say what a condition means for the summary, `Ready`, `Reconciling` and `Stalled`.

/// Reasons for which the controller stops until a user changes something.
pub const STALLED: &[&str] = &[
    summary::UNREADABLE,
    ready::SUSPENDED,
    registry_resolved::NOT_WATCHED,
    registry_resolved::INVALID_HOSTNAME,
    registry_resolved::MISSING_SOLAR_SECRET_REF,
    releases_rendered::ALL_RELEASE_BINDINGS_FILTERED,
    releases_rendered::REGISTRY_BINDING_CONFLICT,
    releases_rendered::HELD_BACK,
    bootstrap_ready::REPLACED,
    bootstrap_ready::OUTDATED,
    accepted::UNIQUE_NAME_TAKEN,
    accepted::INVALID_UNIQUE_NAME,
    accepted::ANTI_AFFINITY,
    accepted::INVALID_ANTI_AFFINITY,
    accepted::OUTSIDE_LIMITS,
    render_task::TAG_TAKEN,
    rolled_out::BUDGET_EXCEEDED,
    rolled_out::CHECK_FAILED,
    rolled_out::INVALID,
    rolled_out::TOO_FEW_TARGETS,
    rolled_out::WITHDRAWN,
    component_version_resolved::INVALID_CHART,
    values_valid::INVALID,
    settings_valid::INVALID,
    available::DESCRIPTOR_MISSING,
    profile_ready::INVALID_SELECTOR,
    profile_ready::NO_TARGET_SELECTED,
    package_revision::RENDER_FAILED,
];

/// The conditions that are True when nothing keeps an object from being ready. Other conditions are about
/// something else, or were written by another program or a later version of this one.
pub const REQUIRED: &[&str] = &[
    accepted::TYPE,
    available::TYPE,
    bootstrap_ready::TYPE,
    component_version_resolved::TYPE,
    deliverable::TYPE,
    package_revision::RENDERED,
    registry_resolved::TYPE,
    release_resolved::TYPE,
    releases_rendered::TYPE,
    releases_resolved::TYPE,
    rolled_out::TYPE,
    settings_valid::TYPE,
    target_resolved::TYPE,
    targets_bound::TYPE,
    values_valid::TYPE,
];

/// Reasons of a failed attempt, which another one may follow.
pub const FAILED: &[&str] =
    &[render_task::JOB_FAILED, releases_rendered::RELEASE_FAILED, bootstrap_ready::FAILED];

/// Reasons of `Ready` that are not a problem, besides [`ready::HARMLESS`].
pub const HARMLESS: &[&str] = &[
    summary::NOT_PUSHED,
    // The Release has a problem of its own.
    accepted::MISSING_DEPENDENCIES,
    // The Target installs another Release instead.
    accepted::UNIQUE_NAME_TAKEN,
    accepted::ANTI_AFFINITY,
    // A rollout takes its course.
    rolled_out::PROGRESSING,
    rolled_out::SOAKING,
    rolled_out::AWAITING_APPROVAL,
    rolled_out::AWAITING_CHECK,
    rolled_out::PAUSED,
    rolled_out::OUTSIDE_WINDOW,
];

/// `RegistryResolved` of a Target or RegistryBinding.
pub mod registry_resolved {
    /// The condition's type.
    pub const TYPE: &str = "RegistryResolved";
    /// The Registry exists and has push credentials.
    pub const RESOLVED: &str = "Resolved";
    /// The Registry does not exist.
    pub const NOT_FOUND: &str = "NotFound";
    /// The Registry is in another namespace, and no ReferenceGrant there allows the reference.
    pub const NOT_GRANTED: &str = "NotGranted";
    /// The Registry's namespace is not watched.
    pub const NOT_WATCHED: &str = "NotWatched";
    /// The Registry's hostname is invalid.
    pub const INVALID_HOSTNAME: &str = "InvalidHostname";
    /// The Registry names no push secret.
    pub const MISSING_SOLAR_SECRET_REF: &str = "MissingSolarSecretRef";
}

/// `DeletionBlocked` of a Registry, Release or ComponentVersion.
pub mod deletion_blocked {
    /// The condition's type.
    pub const TYPE: &str = "DeletionBlocked";
    /// Other objects refer to this one.
    pub const IN_USE: &str = "InUse";
}

/// `ReleasesResolved` of a Target.
pub mod releases_resolved {
    /// The condition's type.
    pub const TYPE: &str = "ReleasesResolved";
    /// Every bound release was accepted.
    pub const NO_CONFLICTS: &str = "NoConflicts";
    /// Some bindings were filtered.
    pub const RESOLVED: &str = "Resolved";
    /// No ReleaseBinding names the Target.
    pub const NO_RELEASE_BINDINGS: &str = "NoReleaseBindings";
}

/// `ReleasesRendered` of a Target.
pub mod releases_rendered {
    /// The condition's type.
    pub const TYPE: &str = "ReleasesRendered";
    /// Every accepted release has its chart.
    pub const ALL_RENDERED: &str = "AllRendered";
    /// No ReleaseBinding names the Target.
    pub const NO_RELEASE_BINDINGS: &str = "NoReleaseBindings";
    /// All bound releases were filtered.
    pub const ALL_RELEASE_BINDINGS_FILTERED: &str = "AllReleaseBindingsFiltered";
    /// Two RegistryBindings define different pull secrets for one host.
    pub const REGISTRY_BINDING_CONFLICT: &str = "RegistryBindingConflict";
    /// A Release, dependency, ComponentVersion or Registry is missing, or its use is not granted.
    pub const MISSING_DEPENDENCIES: &str = "MissingDependencies";
    /// In strict mode: a host has no RegistryBinding.
    pub const MISSING_REGISTRY_BINDING: &str = "MissingRegistryBinding";
    /// A change would make Flux uninstall a workload that is still bound, or Releases contradict each other.
    pub const HELD_BACK: &str = "HeldBack";
    /// A release's RenderTask failed.
    pub const RELEASE_FAILED: &str = "ReleaseFailed";
    /// Charts are being rendered.
    pub const PENDING: &str = "Pending";
}

/// `BootstrapReady` of a Target.
pub mod bootstrap_ready {
    /// The condition's type.
    pub const TYPE: &str = "BootstrapReady";
    /// The bootstrap chart can be pulled.
    pub const READY: &str = "Ready";
    /// The bootstrap's RenderTask failed.
    pub const FAILED: &str = "Failed";
    /// The bootstrap chart is being rendered.
    pub const RENDERING: &str = "Rendering";
    /// Earlier conditions are not True yet.
    pub const WAITING: &str = "Waiting";
    /// Another management cluster has taken over the Target's cluster.
    pub const REPLACED: &str = "Replaced";
    /// The registry has a later chart than the Target knows, so the objects come from a backup.
    pub const OUTDATED: &str = "Outdated";
    /// The reasons for which a Target changes nothing until `recover` has run.
    pub const AWAIT_RECOVERY: [&str; 2] = [REPLACED, OUTDATED];
}

/// `Ready` of a Target.
pub mod ready {
    /// The condition's type.
    pub const TYPE: &str = "Ready";
    /// All other conditions are True.
    pub const READY: &str = "Ready";
    /// The Target is suspended.
    pub const SUSPENDED: &str = "Suspended";
    /// All reasons: those of this condition, and those of the conditions that it repeats.
    pub const REASONS: &[&str] = &[
        READY,
        SUSPENDED,
        super::registry_resolved::NOT_FOUND,
        super::registry_resolved::NOT_GRANTED,
        super::registry_resolved::NOT_WATCHED,
        super::registry_resolved::INVALID_HOSTNAME,
        super::registry_resolved::MISSING_SOLAR_SECRET_REF,
        super::releases_rendered::NO_RELEASE_BINDINGS,
        super::releases_rendered::ALL_RELEASE_BINDINGS_FILTERED,
        super::releases_rendered::REGISTRY_BINDING_CONFLICT,
        super::releases_rendered::MISSING_DEPENDENCIES,
        super::releases_rendered::MISSING_REGISTRY_BINDING,
        super::releases_rendered::HELD_BACK,
        super::releases_rendered::RELEASE_FAILED,
        super::releases_rendered::PENDING,
        super::bootstrap_ready::FAILED,
        super::bootstrap_ready::REPLACED,
        super::bootstrap_ready::OUTDATED,
        super::bootstrap_ready::RENDERING,
        super::bootstrap_ready::WAITING,
    ];
    /// Reasons of a Target that is not ready and has not failed.
    pub const HARMLESS: &[&str] = &[
        SUSPENDED,
        super::releases_rendered::NO_RELEASE_BINDINGS,
        super::releases_rendered::PENDING,
        super::bootstrap_ready::RENDERING,
        super::bootstrap_ready::WAITING,
    ];
}

/// `Removing` of a Target. It is only present while the removal of a workload waits for the cluster or for a person.
pub mod removing {
    /// The condition's type.
    pub const TYPE: &str = "Removing";
    /// The Releases that depend on it go first.
    pub const AWAITING_DEPENDENTS: &str = "AwaitingDependents";
    /// No report shows yet that the workload stays.
    pub const AWAITING_REPORT: &str = "AwaitingReport";
    /// The cluster sends no reports, so a person must confirm that the workload stays.
    pub const AWAITING_CONFIRMATION: &str = "AwaitingConfirmation";
    /// More Targets would uninstall the workload than `maxUninstalls` allows.
    pub const TOO_MANY_UNINSTALLS: &str = "TooManyUninstalls";
    /// The workload has no ReleaseBinding or has to give way, and a restore may be the cause.
    pub const UNBINDING_NOT_SEEN: &str = "UnbindingNotSeen";
    /// A ReleaseBinding that cannot be followed may be meant for the workload.
    pub const MAYBE_BOUND: &str = "MaybeBound";
    /// No report shows that `helm.keep` protects the objects of the workload.
    pub const KEEP_NOT_APPLIED: &str = "KeepNotApplied";
    /// An annotation that should confirm a removal cannot be read.
    pub const INVALID_CONFIRMATION: &str = "InvalidConfirmation";
}

/// `Deliverable` of a Release. It is only present while it is False.
pub mod deliverable {
    /// The condition's type.
    pub const TYPE: &str = "Deliverable";
    /// A Target holds the Release because of a mistake or a failure.
    pub const HELD: &str = "Held";
    /// A Target keeps the workload until a person confirms its removal.
    pub const REMOVAL_UNCONFIRMED: &str = "RemovalUnconfirmed";
    /// A Target holds the Release until a delay or another wait is over.
    pub const WAITING: &str = "Waiting";
    /// No Target accepts the Release, or another one with the same priority has its unique name on a Target.
    pub const NOT_ACCEPTED: &str = "NotAccepted";
    /// A Target holds the Release until a check of its ReferenceGrant has passed.
    pub const AWAITING_CHECK: &str = "AwaitingCheck";
    /// A Target holds the Release, because such a check has failed.
    pub const CHECK_FAILED: &str = "CheckFailed";
}

/// `Installed` of a Target with a report, and of the Releases of such Targets.
pub mod installed {
    /// The condition's type.
    pub const TYPE: &str = "Installed";
    /// The current version runs.
    pub const UP_TO_DATE: &str = "UpToDate";
    /// A cluster is behind.
    pub const INSTALLING: &str = "Installing";
    /// A chart fails on a cluster, or was suspended or edited there.
    pub const FAILED: &str = "Failed";
    /// A workload is installed, but has too few available Pods.
    pub const UNHEALTHY: &str = "Unhealthy";
    /// No recent report says what runs.
    pub const SILENT: &str = "Silent";
}

/// `TokenExpiring` of a Target. It is absent while the token of its agent is renewed in time.
pub mod token_expiring {
    /// The condition's type.
    pub const TYPE: &str = "TokenExpiring";
    /// The token expires soon, or has expired.
    pub const NOT_RENEWED: &str = "NotRenewed";
}

/// `Problem` of a TargetReport. It is absent while the report counts as it is.
pub mod report_problem {
    /// The condition's type.
    pub const TYPE: &str = "Problem";
    /// No Target has the name of the report.
    pub const TARGET_NOT_FOUND: &str = "TargetNotFound";
    /// The report is about an earlier Target with this name.
    pub const EARLIER_TARGET: &str = "EarlierTarget";
    /// The cluster pulls the bootstrap charts of another Target.
    pub const OTHER_TARGET: &str = "OtherTarget";
    /// Two agents write the report in turn, and contradict each other.
    pub const SEVERAL_CLUSTERS: &str = "SeveralClusters";
    /// A newer report has arrived before.
    pub const OUTDATED: &str = "Outdated";
    /// An entry of the report is invalid. The others count.
    pub const INVALID_ENTRY: &str = "InvalidEntry";
    /// The report has too many messages. It counts nevertheless.
    pub const OVERSIZED: &str = "Oversized";
    /// The report is from the future. It counts from its arrival.
    pub const CLOCK_AHEAD: &str = "ClockAhead";
}

/// `Ready`, `Reconciling` and `Stalled`, for programs that do not know the kind. Every kind with a status has them.
pub mod summary {
    /// Whether the object has reached its desired state.
    pub const READY: &str = "Ready";
    /// The controller works, retries, or waits for another object. Absent otherwise.
    pub const RECONCILING: &str = "Reconciling";
    /// The controller has stopped until a user changes something. Absent otherwise.
    pub const STALLED: &str = "Stalled";
    /// Reason of `Ready` of every kind: the API server has stored an object that the controller cannot parse.
    pub const UNREADABLE: &str = "Unreadable";
    /// Reason of `Ready` of a ReleaseBinding: its Target has not decided about the Release yet.
    pub const AWAITING_TARGET: &str = "AwaitingTarget";
    /// Reason of `Ready` of a RenderArtifact: the chart can be pulled.
    pub const PUSHED: &str = "Pushed";
    /// Reason of `Ready` of a RenderArtifact: no chart is at the tag.
    pub const NOT_PUSHED: &str = "NotPushed";
}

/// `Ready` of a Registry. `InvalidHostname` and `MissingSolarSecretRef` are reasons, too.
pub mod registry_ready {
    /// Login works, and pushing and deleting charts if a Target uses the Registry.
    pub const READY: &str = "Ready";
    /// Charts can be pushed, but the registry does not support deletion.
    pub const DELETION_UNSUPPORTED: &str = "DeletionUnsupported";
    /// The checks are turned off, or there are no credentials to check.
    pub const NOT_CHECKED: &str = "NotChecked";
    /// The registry does not respond as it should.
    pub const UNREACHABLE: &str = "Unreachable";
    /// The credentials are missing or wrong.
    pub const LOGIN_FAILED: &str = "LoginFailed";
    /// The registry refuses uploads.
    pub const PUSH_FAILED: &str = "PushFailed";
    /// The registry refuses deletions.
    pub const DELETION_FAILED: &str = "DeletionFailed";
}

/// `Ready` of a Profile.
pub mod profile_ready {
    /// The condition's type.
    pub const TYPE: &str = "Ready";
    /// All selected Targets are bound, or will be soon.
    pub const BOUND: &str = "Bound";
    /// `spec.targetSelector` is invalid.
    pub const INVALID_SELECTOR: &str = "InvalidSelector";
    /// `spec.targetSelector` was edited and does not select any Target now.
    pub const NO_TARGET_SELECTED: &str = "NoTargetSelected";
    /// The Release does not exist.
    pub const RELEASE_NOT_FOUND: &str = "ReleaseNotFound";
    /// The API server refuses a binding.
    pub const BINDING_REFUSED: &str = "BindingRefused";
}

/// `EmptySelector` of a Profile. It is absent if the selector has a requirement.
pub mod empty_selector {
    /// The condition's type.
    pub const TYPE: &str = "EmptySelector";
    /// The Profile selects all Targets.
    pub const ALL_TARGETS: &str = "AllTargets";
}

/// `TargetResolved` of a ReleaseBinding or RegistryBinding.
pub mod target_resolved {
    /// The condition's type.
    pub const TYPE: &str = "TargetResolved";
    /// The Target exists and may be referred to.
    pub const RESOLVED: &str = "Resolved";
    /// The Target does not exist.
    pub const NOT_FOUND: &str = "NotFound";
    /// The Target is in another namespace, and no ReferenceGrant there allows the binding.
    pub const NOT_GRANTED: &str = "NotGranted";
    /// The Target's namespace is not watched.
    pub const NOT_WATCHED: &str = "NotWatched";
    /// The selector of a RegistryBinding cannot be evaluated.
    pub const INVALID_SELECTOR: &str = "InvalidSelector";
}

/// `ReleaseResolved` of a ReleaseBinding.
pub mod release_resolved {
    /// The condition's type.
    pub const TYPE: &str = "ReleaseResolved";
    /// The Release exists.
    pub const RESOLVED: &str = "Resolved";
    /// The Release does not exist.
    pub const NOT_FOUND: &str = "NotFound";
}

/// `Accepted` of a ReleaseBinding: whether the Target installs the release.
pub mod accepted {
    /// The condition's type.
    pub const TYPE: &str = "Accepted";
    /// The Target installs the release.
    pub const ACCEPTED: &str = "Accepted";
    /// Another release of the Target has the same unique name.
    pub const UNIQUE_NAME_TAKEN: &str = "UniqueNameTaken";
    /// The Release's unique name is not a valid name.
    pub const INVALID_UNIQUE_NAME: &str = "InvalidUniqueName";
    /// The Release and another one of the Target exclude each other.
    pub const ANTI_AFFINITY: &str = "AntiAffinity";
    /// The Release's anti-affinity selector is invalid.
    pub const INVALID_ANTI_AFFINITY: &str = "InvalidAntiAffinity";
    /// The Release or its ComponentVersion is missing, or its use is not granted.
    pub const MISSING_DEPENDENCIES: &str = "MissingDependencies";
    /// The Release is outside the limits of its ReferenceGrant.
    pub const OUTSIDE_LIMITS: &str = "OutsideLimits";
    /// The Target does not exist.
    pub const TARGET_NOT_RESOLVED: &str = "TargetNotResolved";
}

/// Conditions of a RenderTask.
pub mod render_task {
    /// The chart waits to be rendered.
    pub const JOB_SCHEDULED: &str = "JobScheduled";
    /// The chart was pushed, or existed already.
    pub const JOB_SUCCEEDED: &str = "JobSucceeded";
    /// The last attempt failed.
    pub const JOB_FAILED: &str = "JobFailed";
    /// Reason of JobFailed True, and of `Ready` of a RenderArtifact: the tag has a chart that another client has pushed.
    pub const TAG_TAKEN: &str = "TagTaken";
    /// Reason of JobFailed False: another attempt has started. The message is that of the last failure.
    pub const RETRYING: &str = "Retrying";
}

/// `OCICleanup` of a RenderArtifact.
pub mod oci_cleanup {
    /// The condition's type.
    pub const TYPE: &str = "OCICleanup";
    /// The Registry, ReferenceGrant or Secret could not be resolved.
    pub const AUTH_FAILED: &str = "AuthFailed";
    /// The registry could not delete the tag.
    pub const DELETE_FAILED: &str = "DeleteFailed";
    /// The registry has accepted the deletion, and carries it out later.
    pub const DELETION_PENDING: &str = "DeletionPending";
}

/// `ComponentVersionResolved` of a Release.
pub mod component_version_resolved {
    /// The condition's type.
    pub const TYPE: &str = "ComponentVersionResolved";
    /// The ComponentVersion exists.
    pub const RESOLVED: &str = "Resolved";
    /// The ComponentVersion does not exist.
    pub const NOT_FOUND: &str = "NotFound";
    /// The ComponentVersion is in another namespace, and no ReferenceGrant there allows the reference.
    pub const NOT_GRANTED: &str = "NotGranted";
    /// The ComponentVersion's namespace is not watched.
    pub const NOT_WATCHED: &str = "NotWatched";
    /// A field of `spec.chart` is wrong.
    pub const INVALID_CHART: &str = "InvalidChart";
    /// The versions of `spec.chart` are being looked up.
    pub const LOOKING_UP: &str = "LookingUp";
    /// The lookup has found no usable version of `spec.chart`.
    pub const LOOKUP_FAILED: &str = "LookupFailed";
}

/// `Following` of a Release with `spec.chart` that has a version. It does not affect `Ready`.
pub mod following {
    /// The condition's type.
    pub const TYPE: &str = "Following";
    /// The Release has the highest version in its range.
    pub const HIGHEST_MATCH: &str = "HighestMatch";
    /// The last lookup has failed.
    pub const LOOKUP_FAILING: &str = "LookupFailing";
    /// The highest match cannot be used.
    pub const VERSION_UNUSABLE: &str = "VersionUnusable";
    /// The repository no longer lists the version of the Release.
    pub const VERSION_GONE: &str = "VersionGone";
    /// The repository has other content for the version of the Release, or for the withdrawn highest match.
    pub const TAG_MOVED: &str = "TagMoved";
    /// The highest match is withdrawn, or would be rolled out with withdrawn values.
    pub const VERSION_SKIPPED: &str = "VersionSkipped";
    /// The reasons for which it is False.
    pub const PROBLEMS: &[&str] =
        &[LOOKUP_FAILING, VERSION_UNUSABLE, VERSION_GONE, TAG_MOVED, VERSION_SKIPPED];
}

/// `TargetsBound` of a Release with `spec.targetSelector`. It also has the reasons of [`profile_ready`].
pub mod targets_bound {
    /// The condition's type.
    pub const TYPE: &str = "TargetsBound";
    /// The Profile for the selector is not ready yet.
    pub const PENDING: &str = "Pending";
}

/// `ValuesValid` of a Release with `overrides` or `valuesFromTarget`.
pub mod values_valid {
    /// The condition's type.
    pub const TYPE: &str = "ValuesValid";
    /// Both fields can be used.
    pub const VALID: &str = "Valid";
    /// A selector or a path is wrong.
    pub const INVALID: &str = "InvalidValues";
}

/// `SettingsValid` of a Release with `helm`, `valuesFrom`, `dependsOn`, `deletionPolicy` or a wrong `maxUninstalls`.
pub mod settings_valid {
    /// The condition's type.
    pub const TYPE: &str = "SettingsValid";
    /// All of these fields can be used.
    pub const VALID: &str = "Valid";
    /// A name, a duration, a patch or a selector is wrong.
    pub const INVALID: &str = "InvalidSettings";
}

/// `RolledOut` of a Release with `spec.rollout`.
pub mod rolled_out {
    /// The condition's type.
    pub const TYPE: &str = "RolledOut";
    /// The revision of the spec has passed all stages.
    pub const COMPLETE: &str = "Complete";
    /// Targets are on their way.
    pub const PROGRESSING: &str = "Progressing";
    /// A finished stage is being watched.
    pub const SOAKING: &str = "Soaking";
    /// The next stage needs an approval.
    pub const AWAITING_APPROVAL: &str = "AwaitingApproval";
    /// `spec.rollout.paused` is set, or a withdrawn revision was applied again.
    pub const PAUSED: &str = "Paused";
    /// Too many Targets fail or are silent.
    pub const BUDGET_EXCEEDED: &str = "BudgetExceeded";
    /// The spec cannot be rolled out.
    pub const INVALID: &str = "InvalidRollout";
    /// The API server refuses the ReleaseRevision.
    pub const REVISION_NOT_STORED: &str = "RevisionNotStored";
    /// The next batch waits for the window of its stage.
    pub const OUTSIDE_WINDOW: &str = "OutsideWindow";
    /// A stage has lost all its Targets, or has fewer than its `minTargets`.
    pub const TOO_FEW_TARGETS: &str = "TooFewTargets";
    /// The revision of the spec was undone.
    pub const WITHDRAWN: &str = "Withdrawn";
    /// A stage needs a check that has no result yet.
    pub const AWAITING_CHECK: &str = "AwaitingCheck";
    /// The latest result of a check is `Failed`.
    pub const CHECK_FAILED: &str = "CheckFailed";
    /// All reasons.
    pub const REASONS: &[&str] = &[
        COMPLETE,
        PROGRESSING,
        SOAKING,
        AWAITING_APPROVAL,
        PAUSED,
        BUDGET_EXCEEDED,
        INVALID,
        REVISION_NOT_STORED,
        OUTSIDE_WINDOW,
        TOO_FEW_TARGETS,
        WITHDRAWN,
        AWAITING_CHECK,
        CHECK_FAILED,
    ];
}

/// `Available` of a ComponentVersion.
pub mod available {
    /// The condition's type.
    pub const TYPE: &str = "Available";
    /// The descriptor's manifest exists in the registry.
    pub const DESCRIPTOR_AVAILABLE: &str = "DescriptorAvailable";
    /// The registry responds with 404, and the grace period is not over.
    pub const DESCRIPTOR_MISSING_PENDING: &str = "DescriptorMissingPending";
    /// The registry has responded with 404 for the whole grace period.
    pub const DESCRIPTOR_MISSING: &str = "DescriptorMissing";
    /// The check failed.
    pub const REGISTRY_UNREACHABLE: &str = "RegistryUnreachable";
    /// The ComponentVersion has no digest.
    pub const NO_DIGEST: &str = "NoDigest";
    /// No Registry in the namespace has the descriptor's host.
    pub const REGISTRY_NOT_CONFIGURED: &str = "RegistryNotConfigured";
}

/// `Discovered` of a Registry or a Component.
pub mod discovered {
    /// The condition's type.
    pub const TYPE: &str = "Discovered";
    /// The last scan has read the registry. It may have skipped versions.
    pub const SCANNED: &str = "Scanned";
    /// No scan is configured, and no webhook has arrived yet.
    pub const AWAITING_WEBHOOK: &str = "AwaitingWebhook";
    /// The registry could not be read to the end.
    pub const SCAN_FAILED: &str = "ScanFailed";
    /// The registry has more matching versions than one scan reads.
    pub const TOO_MANY_VERSIONS: &str = "TooManyVersions";
    /// A field that discovery needs is invalid or missing.
    pub const INVALID_SPEC: &str = "InvalidSpec";
    /// No tag is in the Component's range, or its package has no published revision.
    pub const NO_VERSIONS: &str = "NoVersions";
    /// A revision of the Component's package has no chart or no ComponentVersion.
    pub const PUSH_FAILED: &str = "PushFailed";
    /// No Registry in the namespace serves the Component's repository.
    pub const REGISTRY_NOT_CONFIGURED: &str = "RegistryNotConfigured";
}

/// `ChartAvailable` of a ComponentVersion whose chart discovery has copied. It is only present while it is False.
pub mod chart_available {
    /// The condition's type.
    pub const TYPE: &str = "ChartAvailable";
    /// The registry has lost the copy, and it has not been pushed again yet.
    pub const COPY_LOST: &str = "CopyLost";
}

/// `TagMoved` of a discovered ComponentVersion. It is only present while it is True.
pub mod tag_moved {
    /// The condition's type.
    pub const TYPE: &str = "TagMoved";
    /// The tag has another digest now, and the version keeps its own.
    pub const DIGEST_KEPT: &str = "DigestKept";
}

/// Conditions of a PackageRevision. Types and reasons are those of Porch.
pub mod package_revision {
    /// Whether the package can be used.
    pub const READY: &str = "Ready";
    /// Whether the current content is rendered. Also the reason while it is.
    pub const RENDERED: &str = "Rendered";
    /// Something is under way.
    pub const PENDING: &str = "Pending";
    /// Something around the package does not work, and is tried again.
    pub const TRANSIENT_RETRY: &str = "TransientRetry";
    /// A function or the content of the package fails; new content is needed.
    pub const RENDER_FAILED: &str = "RenderFailed";
    /// The source cannot make the first content.
    pub const FAILED: &str = "Failed";
    /// The reasons that are also recorded as events.
    pub const PROBLEMS: [&str; 3] = [RENDER_FAILED, FAILED, TRANSIENT_RETRY];
}
