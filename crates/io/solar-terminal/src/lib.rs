//! What commands print for people, and the signals that stop them.
//!
//! This crate is internal, so its items can change with any release.

pub mod interruption;
pub mod markdown;
pub mod program;
pub mod progress;
mod screen;
pub mod signals;

pub use self::screen::{
    Cell, Color, Output, Terminal, age, duration, pause, say, shell_word, table, warn, warning,
    without_colours,
};
