//! The commands with which a person steers a rollout, a removal or a Target.

pub mod accept_content;
pub mod accept_restore;
pub mod confirm_removal;
pub mod rollout;
pub mod suspend;
