//! `run` as users start it, on both API servers: the embedded one and kube-apiserver.

mod agents;
mod apply;
mod availability;
mod credentials;
mod discovery;
mod election;
mod enrolment;
mod gate;
mod idle;
mod lifecycle;
pub mod metrics;
mod permissions;
mod pipeline;
mod pods;
mod process_cleanup;
mod proxy;
mod registries;
mod scope;
mod stress;
mod webhook;

/// Defines each test twice, in a module for each API server.
macro_rules! on_both_servers {
    ($($module:ident :: $case:ident),* $(,)?) => {
        mod embedded {
            $(#[test] fn $case() { crate::servers::$module::$case(test_support::test_cluster::ServerKind::Embedded); })*
        }
        mod real {
            $(#[test] fn $case() { crate::servers::$module::$case(test_support::test_cluster::ServerKind::Real); })*
        }
    };
}

on_both_servers! {
    pipeline::targets_become_ready_and_then_no_requests_follow,
    pipeline::changed_values_reach_only_targets_with_that_release,
    pipeline::deleting_everything_leaves_no_objects_and_no_tags,
    pipeline::deleting_the_crds_finishes_and_keeps_all_tags,
    pipeline::a_dry_run_shows_that_a_namespace_or_a_crd_is_being_deleted,
    pipeline::foreground_and_background_deletion_delete_owned_objects,
    pipeline::deleting_a_namespace_finishes_and_keeps_all_tags,
    pipeline::a_namespace_is_deleted_without_its_secret_after_a_restart,
    election::the_standby_takes_over_at_once_when_the_leader_shuts_down,
    election::the_standby_takes_over_when_the_lease_of_a_killed_leader_expires,
    election::a_leader_that_shuts_down_during_a_push_hands_over_the_remaining_work,
    election::a_leader_that_was_suspended_beyond_its_lease_writes_nothing_when_it_continues,
    election::a_leader_exits_when_a_user_changes_the_holder_of_its_lease,
    election::a_leader_that_cannot_renew_its_lease_exits_before_the_standby_starts,
    election::users_may_change_other_fields_of_the_lease,
    stress::no_change_is_lost_when_connections_are_cut_repeatedly,
    stress::compacted_changes_and_deletions_are_found_by_a_new_list,
    stress::the_controller_waits_for_missing_crds_and_names_them,
    stress::manual_changes_with_kubectl_are_reverted,
    metrics::promtool_accepts_the_metrics_of_a_working_controller,
    metrics::every_counter_of_an_alert_exists_from_the_start,
    metrics::protected_metrics_need_tls_and_a_token_with_the_permission,
    lifecycle::run_renders_reports_metrics_shuts_down_and_continues_after_a_restart,
    lifecycle::a_missing_crd_is_reported_and_blocks_only_the_kinds_that_need_it,
    lifecycle::the_first_signal_waits_for_running_reconciles_and_the_second_exits_at_once,
    scope::only_the_namespaces_in_watch_namespace_are_watched,
    scope::only_the_selected_controllers_run_and_only_their_kinds_are_watched,
    discovery::the_webhooks_of_distribution_reach_the_leader_through_a_standby,
    availability::only_the_leader_checks_descriptors,
    availability::a_missing_descriptor_and_its_return_are_reported,
    availability::metrics_count_finished_running_and_waiting_checks,
}
