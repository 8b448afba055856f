//! What commands print for people, and the signals that stop them.

pub mod interruption;
pub mod markdown;
pub mod program;
pub mod progress;
mod screen;
pub mod signals;
mod table;
mod time;

pub use self::screen::{Color, Output, Terminal, pause, say, warn, warning, without_colours};
pub use self::table::{Cell, columns, table};
pub use self::time::{age, duration, exact_age};
