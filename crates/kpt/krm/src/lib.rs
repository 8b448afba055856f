//! Renders and upgrades [kpt](https://kpt.dev) packages, without containers and without I/O.
//!
//! [`render`] does what `kpt fn render` does, and [`upgrade`] what `kpt pkg update` does. The functions of kpt's
//! catalog that are listed by [`built_in_functions`] are built in. Others run through a [`FunctionRunner`]. The output
//! is the same as that of kpt, byte for byte.
//!
//! ```
//! use krm::{CATALOG, Options, Package, render};
//!
//! let mut package = Package::new();
//! package.insert("Kptfile", "\
//! apiVersion: kpt.dev/v1
//! kind: Kptfile
//! metadata:
//!   name: shop
//! pipeline:
//!   mutators:
//!   - image: set-labels:latest
//!     configMap:
//!       tier: web
//! ")?;
//! package.insert("service.yaml", "apiVersion: v1\nkind: Service\nmetadata:\n  name: web\n")?;
//!
//! let observer = &mut |_: krm::Event<'_>| {};
//! let options = Options {
//!     name: "shop",
//!     image_prefix: CATALOG,
//!     runner: None,
//!     attribution: false,
//!     keep_kptfiles: true,
//!     observer,
//! };
//! let rendering = render(package, options);
//! assert_eq!(rendering.error, None);
//! assert!(rendering.package.text("service.yaml").is_some_and(|text| text.contains("tier: web")));
//! # Ok::<(), krm::package::PathError>(())
//! ```

mod applied;
mod cancellation;
mod error;
mod functions;
mod glob;
mod init;
mod kptfile;
mod memory;
pub mod package;
mod pipeline;
mod resource;
mod resource_list;
mod restore;
mod results;
mod runner;
mod setter_comments;
mod starlark;
mod upgrade;
pub mod yaml;

pub use applied::applied_resources;
pub use error::{Invalid, RenderError};
pub use functions::names as built_in_functions;
pub use init::{PackageInfo, init};
pub use kptfile::{Function, FunctionConfig, Kptfile, Selector};
pub use memory::take_memory;
pub use package::Package;
pub use pipeline::{CATALOG, Event, Options, Rendering, evaluate, render, render_until, render_within};
pub use resource::holds_resources;
pub use resource_list::run_function;
pub use results::{Field, File, FunctionResult, ResourceRef, ResultItem, Severity};
pub use runner::{FunctionError, FunctionOutput, FunctionRequest, FunctionRunner};
pub use upgrade::{
    Conflict, Strategy, UnknownStrategy, Upgrade, Upstream, fill_subpackage, missing_subpackages,
    set_upstream, upgrade,
};
