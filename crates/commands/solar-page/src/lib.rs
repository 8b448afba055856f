//! The page of `solar-controller ui`: the fleet in a browser.
//!
//! `solar-fleet` follows the objects, `readers` decides who sees which of them, `grid` and `filter` select from them, and the
//! other modules print pages. Causes and advice come from `solar-explain`, as for `status` and `trace`.

mod action;
mod activity;
mod catalog;
mod checks;
mod filter;
mod findings;
mod fleet;
mod memo;
mod pages;
mod parts;
mod question;
mod readers;
mod release;
mod revisions;
mod server;
mod target;
mod timeline;

pub use self::pages::document;
pub use self::readers::Readers;
pub use self::server::{Audience, Manual, serve};

/// The style that the debug pages share with those of `ui`.
pub const STYLE: &str = include_str!("style.css");

/// Returns the kinds that the pages show.
pub fn kinds() -> impl Iterator<Item = &'static str> {
    ["Component", "Profile"].into_iter().chain(solar_fleet::DELIVERIES.iter().copied())
}
