//! Runs the functions of a package and of its subpackages.

mod image;
mod renderer;
mod save;
mod selection;
mod step;

use std::collections::BTreeSet;

use allowance::Allowance;
use renderer::{Renderer, read_kptfile};
use save::save;

use crate::Package;
use crate::cancellation::Cancellation;
use crate::error::RenderError;
use crate::kptfile::{Function, Kptfile, Status, write_status};
use crate::package::KPTFILE;
use crate::results::{FunctionResult, print_list};
use crate::runner::FunctionRunner;

/// The registry of kpt's function catalog.
pub const CATALOG: &str = "ghcr.io/kptdev/krm-functions-catalog";

/// Reports the progress of a rendering.
#[derive(Debug)]
pub enum Event<'e> {
    /// The functions of a package will run next.
    Package {
        /// The name of the package, with the folders from the root.
        name: &'e str,
    },
    /// A function has started.
    Started {
        /// The full name of its image.
        image: &'e str,
        /// The name of the package.
        package: &'e str,
        /// The number of selected resources, if the function has selectors.
        selected: Option<usize>,
    },
    /// A function has finished.
    Finished {
        /// The result.
        result: &'e FunctionResult,
    },
}

/// Options for rendering.
pub struct Options<'o> {
    /// The name of the root package in messages.
    pub name: &'o str,
    /// The registry for images without one.
    pub image_prefix: &'o str,
    /// Runs the functions that are not built in.
    pub runner: Option<&'o dyn FunctionRunner>,
    /// Whether to add kpt's usage annotation to resources of Google's Config Connector.
    pub attribution: bool,
    /// Whether each package must keep its Kptfile. Then a function that drops a Kptfile fails, and `ensure-name-substring`
    /// leaves resources in their files, as its versions after 0.2.4 do. kpt accepts such a result, but cannot render it
    /// again.
    pub keep_kptfiles: bool,
    /// Receives progress events.
    pub observer: &'o mut dyn FnMut(Event<'_>),
}

/// The result of a rendering.
#[derive(Debug)]
pub struct Rendering {
    /// The package to save. After a failure, only the status in the Kptfile has changed, unless the Kptfile asks for
    /// partial results.
    pub package: Package,
    /// The results of the functions, in order.
    pub steps: Vec<FunctionResult>,
    /// The error, if the rendering failed.
    pub error: Option<RenderError>,
    /// The number of packages, including the root.
    pub packages: usize,
    /// Whether `package` contains the changes of the functions.
    pub saved: bool,
}

impl Rendering {
    /// Formats the results as a `FunctionResultList`.
    pub fn results(&self) -> String {
        let failed = self.steps.iter().any(|step| step.execution_error.is_empty() && step.exit_code != 0);
        print_list(&self.steps, i32::from(failed))
    }

    /// Returns the number of functions that succeeded.
    pub fn succeeded(&self) -> usize {
        self.steps.iter().filter(|step| step.exit_code == 0).count()
    }
}

/// Renders a package and its subpackages, like `kpt fn render`.
///
/// Blocks the thread until all functions have finished, including those of `options.runner`. Async code must call it on
/// a thread for blocking work.
pub fn render(package: Package, options: Options<'_>) -> Rendering {
    render_until(package, options, &|| false)
}

/// Like [`render`], but ends early once `is_cancelled` returns `true`.
///
/// `is_cancelled` is called between functions and regularly during Starlark programs. It must be fast, and must keep
/// returning `true` once it has. A call of `options.runner` is not interrupted.
///
/// A cancelled rendering has an error, and its package is unchanged, including the status in the Kptfile.
pub fn render_until(
    package: Package,
    options: Options<'_>,
    is_cancelled: &(dyn Fn() -> bool + Sync),
) -> Rendering {
    render_within(package, options, is_cancelled, &Allowance::default())
}

/// Like [`render_until`], but fails before it would use more memory than `allowance` has.
pub fn render_within(
    package: Package,
    options: Options<'_>,
    is_cancelled: &(dyn Fn() -> bool + Sync),
    allowance: &Allowance,
) -> Rendering {
    let cancellation = Cancellation(is_cancelled);
    let fits =
        crate::take_memory(&package, allowance).map_err(|error| format!("the package is too large: {error}"));
    let root = match fits.and_then(|()| read_kptfile(&package, "")) {
        Ok(root) => root,
        // A status needs a valid Kptfile.
        Err(error) => {
            let error = Some(error.into());
            return Rendering { package, steps: Vec::new(), error, packages: 0, saved: false };
        }
    };
    let save_on_failure = root.save_on_failure;
    let attribution = options.attribution;
    let mut renderer = Renderer::new(&package, options, save_on_failure, cancellation);
    renderer.allowance = allowance.clone();
    let outcome =
        if root.breadth_first { renderer.breadth_first(root) } else { renderer.depth_first("", root) };
    let Renderer { steps, packages, input_files, .. } = renderer;
    if let Err(error) = cancellation.check() {
        return Rendering { package, steps, error: Some(error.into()), packages, saved: false };
    }
    let (resources, mut error) = match outcome {
        Ok(resources) => (Some(resources), None),
        Err(failure) => (failure.partial.filter(|_| save_on_failure), Some(failure.error)),
    };
    let mut rendered = package;
    let mut saved = false;
    if let Some(resources) = resources {
        let unused = if error.is_none() { &input_files } else { &BTreeSet::new() };
        match save(&mut rendered, resources, &input_files, unused, attribution) {
            Ok(()) => saved = true,
            Err(failure) => error = error.or(Some(failure.into())),
        }
    }
    let status = Status { steps: &steps, failure: error.as_ref().map(ToString::to_string) };
    // A function may have moved the Kptfile or made it invalid.
    let kptfile = rendered.text(KPTFILE).filter(|text| Kptfile::parse(text).is_ok());
    if let Some(Ok(text)) = kptfile.map(|text| write_status(text, &status)) {
        rendered.put(KPTFILE.into(), text);
    }
    Rendering { package: rendered, steps, error, packages, saved }
}

/// Runs one function on all resources of a package, like `kpt fn eval`.
///
/// The file with the configuration of the function is not changed.
pub fn evaluate(package: Package, function: &Function, options: Options<'_>) -> Rendering {
    let mut renderer = Renderer::new(&package, options, false, Cancellation::default());
    let outcome = renderer.evaluate(function);
    let Renderer { steps, packages, input_files, .. } = renderer;
    let mut package = package;
    let error = outcome
        .and_then(|resources| Ok(save(&mut package, resources, &input_files, &input_files, false)?))
        .err();
    Rendering { package, steps, saved: error.is_none(), error, packages }
}
