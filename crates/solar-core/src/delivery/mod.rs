//! A delivery is one Release on one Target.
//!
//! | file | contains |
//! | --- | --- |
//! | `cause` | typed causes, and the sentence for each |
//! | `content` | what a Release installs, its revision id, and its differences |

pub mod cause;
mod content;

pub use content::Content;
