//! A delivery is one Release on one Target.
//!
//! | file | contains |
//! | --- | --- |
//! | `content` | what a Release installs, its revision id, and its differences |

mod content;

pub use content::Content;
