//! The targets of log lines whose module has another path. Users filter logs by these names, so they do not follow the folders.

pub const ACCESS: &str = "solar_controller::actors::access";
pub const APP: &str = "solar_controller::actors::app";
pub const CHART_SIGNING: &str = "solar_controller::actors::chart_job::sign";
pub const FAILURES: &str = "solar_controller::actors::failures";
pub const INPUT: &str = "solar_controller::actors::input";
pub const PACKAGE_JOB: &str = "solar_controller::actors::package_job";
pub const REGISTRY_ACTOR: &str = "solar_controller::actors::registry_actor";
pub const AGENT_COMMAND: &str = "solar_controller::cli::agent";
pub const RUN_COMMAND: &str = "solar_controller::cli::run";
pub const TARGET_TASKS: &str = "solar_controller::actors::target::tasks";
