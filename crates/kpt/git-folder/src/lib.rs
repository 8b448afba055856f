//! Downloads one folder of a git repository into memory.
//!
//! [`Client::fetch`] speaks git's smart HTTP protocol, in versions 2 and 0. It starts no process, writes no file, and
//! keeps no objects between calls. It fetches a single commit without history. If the server offers filters in version
//! 2, it fetches only the folder and the trees above it.
//!
//! The server is not trusted: [`Hosts`] covers every redirect, and [`Limits`] bounds memory and time.
//!
//! ```no_run
//! # async fn example() -> Result<(), git_folder::Error> {
//! use git_folder::{Client, Hosts, Options, Source};
//!
//! let hosts = Hosts::Only(vec!["git.example.com".into()]);
//! let client = Client::new(Options { hosts, ..Options::default() })?;
//! let source = Source {
//!     url: "https://git.example.com/catalog.git".into(),
//!     reference: "v1".into(),
//!     directory: "nginx".into(),
//! };
//! let folder = client.fetch(&source, None).await?;
//! println!("{} files at {}", folder.files.len(), folder.commit);
//! # Ok(())
//! # }
//! ```

mod access;
mod blocking;
mod client;
mod error;
mod folder;
#[cfg(fuzzing)]
pub mod fuzzing;
mod http;
mod names;
mod objects;
mod options;
mod packets;
mod protocol;
mod source;
mod trust;

pub use client::Client;
pub use error::{Error, ErrorKind};
pub use folder::{File, Folder};
pub use options::{Hosts, Limits, Options};
pub use source::{Login, Source};
