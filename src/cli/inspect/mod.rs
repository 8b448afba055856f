//! The commands that show the fleet or the controller.

pub mod activity;
pub mod debug;
pub mod doctor;
pub mod status;
pub mod trace;
pub mod ui;
