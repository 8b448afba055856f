//! Turns a Release with the fields of `build` into an ordinary one.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::{Value, json};
use solar_api::names::{
    LOGIN_ANNOTATION, SOURCE_FILE_ANNOTATION, SOURCE_FOLDER_ANNOTATION, SOURCE_VARIANTS_ANNOTATION,
};
use solar_api::{JsonObject, ReleaseSpec};
use solar_core::charts::settings;
use solar_core::charts::values::PerCluster;

use crate::Unbuilt;
use crate::built::{Chart, DEFAULT_NAMESPACE, Object};
use crate::check::is_release;
use crate::context::Context;
use crate::folder::{self, Kind, Objects, Recipe};
use crate::git::WorkTree;
use crate::spec::{
    check_variables, doubts_in_settings, judges_external_secrets, layers, listed_variables, patches,
    paths_set_later, variant_doubts,
};
use crate::variables::{Syntax, Variables};
use crate::{NO_PREFIX, Package, Prefix, check, ignore, sops, values};

const SCHEME: &str = "file://";
/// The fields of `spec.chart` that only a folder has.
const OF_FOLDERS: [&str; 3] = ["variants", "variableSyntax", "ignoreFiles"];
/// Any Release may have this field, because a file of defaults sets it for all. It only changes a chart of manifests.
const RESTART_ON_CONFIG: &str = "restartOnConfig";

/// Returns whether the `spec` of a Release takes its chart from a folder.
fn names_folder(spec: &Value) -> bool {
    spec["chart"]["url"].as_str().is_some_and(|url| url.starts_with("file:"))
}

/// Returns whether `object` is a Release with a field that the API server refuses.
pub(crate) fn needs_build(object: &Value) -> bool {
    names_files(object) || is_release(object) && object["spec"].get(RESTART_ON_CONFIG).is_some()
}

fn names_files(object: &Value) -> bool {
    let spec = &object["spec"];
    let has_files = layers(spec).any(|layer| layer.get(values::FILES).is_some());
    is_release(object)
        && (names_folder(spec) || has_files || OF_FOLDERS.iter().any(|it| spec["chart"].get(it).is_some()))
}

/// Removes `spec.restartOnConfig` from a Release, and returns its value.
fn take_restart_on_config(object: &mut Value) -> Result<bool, String> {
    let is_release = is_release(object);
    let spec = object.get_mut("spec").and_then(Value::as_object_mut).filter(|_| is_release);
    match spec.and_then(|it| it.remove(RESTART_ON_CONFIG)) {
        None | Some(Value::Null) => Ok(false),
        Some(Value::Bool(is_set)) => Ok(is_set),
        Some(_) => Err(format!("spec.{RESTART_ON_CONFIG} must be true or false, without quotes")),
    }
}

/// The file in which an object is written.
pub(crate) struct Origin {
    /// Its name for messages.
    pub name: String,
    /// Its path without links.
    pub real: PathBuf,
    /// The folder to which its paths are relative.
    pub folder: PathBuf,
}

/// An error of one object.
pub(crate) struct Error {
    /// The start of its message, which names the object and the field. It is empty if the cause names them.
    place: String,
    pub cause: Unbuilt,
}

impl std::fmt::Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}{}", self.place, self.cause)
    }
}

/// An object of the input, on its way to the output.
pub(crate) struct Request {
    file: String,
    /// The file, from the root, if it lies there.
    recorded_file: Option<String>,
    object: Value,
    is_built: bool,
    restarts_on_config: bool,
    folder: Option<PathBuf>,
    recipe: Option<Recipe>,
    errors: Vec<String>,
}

impl Request {
    /// Reads the values files of `object`, and finds out what its chart is made of.
    pub fn read(context: &Context<'_>, file: &Origin, object: Value, namespace: Option<&str>) -> Self {
        let is_recorded = file.real.is_file() && file.real.starts_with(context.root.path());
        let mut request = Self {
            file: file.name.clone(),
            recorded_file: is_recorded.then(|| context.root.show(&file.real)),
            is_built: names_files(&object),
            restarts_on_config: false,
            object,
            folder: None,
            recipe: None,
            errors: Vec::new(),
        };
        match take_restart_on_config(&mut request.object) {
            Ok(is_set) => request.restarts_on_config = is_set,
            Err(why) => request.errors.push(why),
        }
        if !request.is_built {
            return request;
        }
        // A variant without its folder must not vanish, because its clusters would get the default.
        if let Some(Value::Object(variants)) = request.object.pointer_mut("/spec/chart/variants") {
            variants.values_mut().filter(|it| it.is_null()).for_each(|it| *it = "".into());
        }
        solar_input::drop_nulls(&mut request.object);
        if !request.object["metadata"].is_object() {
            request.errors.push("metadata.name is missing".to_owned());
            return request;
        }
        if let Some(namespace) = namespace.filter(|_| request.namespace().is_none()) {
            request.object["metadata"]["namespace"] = namespace.into();
        }
        if let Some(spec) = request.object["spec"].as_object_mut() {
            request.errors.extend(values::inline(context, &file.folder, spec));
        }
        if let Err(why) = request.read_chart(context, &file.folder) {
            request.errors.push(why);
        }
        request
    }

    pub fn recipe(&self) -> Option<&Recipe> {
        self.recipe.as_ref()
    }

    /// Returns the folder that it names.
    pub fn folder(&self) -> Option<&Path> {
        self.folder.as_deref()
    }

    /// Returns the value of [`SOURCE_VARIANTS_ANNOTATION`].
    fn variants(&self) -> Option<String> {
        self.recipe.as_ref()?.objects.as_ref()?.variants.as_ref().map(folder::numbered)
    }

    fn name(&self) -> &str {
        self.object["metadata"]["name"].as_str().unwrap_or_default()
    }

    fn namespace(&self) -> Option<&str> {
        self.object["metadata"]["namespace"].as_str().filter(|it| !it.is_empty())
    }

    fn unique_name(&self) -> &str {
        self.object["spec"]["uniqueName"].as_str().unwrap_or(self.name())
    }

    fn title(&self) -> String {
        let namespace = self.namespace().map(|it| format!("{it}/")).unwrap_or_default();
        format!("{}: Release {namespace}{}", self.file, self.name())
    }

    fn read_chart(&mut self, context: &Context<'_>, base: &Path) -> Result<(), String> {
        let (spec, chart) = (&self.object["spec"], &self.object["spec"]["chart"]);
        if !names_folder(spec) {
            return match OF_FOLDERS.iter().find(|it| chart.get(it).is_some()) {
                Some(key) => {
                    Err(format!("spec.chart.{key} needs a folder: write spec.chart.url as {SCHEME}FOLDER"))
                }
                None => Ok(()),
            };
        }
        let path = chart["url"].as_str().and_then(|url| url.strip_prefix(SCHEME)).filter(|it| !it.is_empty());
        let path =
            path.ok_or_else(|| format!("spec.chart.url must be {SCHEME}FOLDER, such as {SCHEME}../shop"))?;
        let folder = context.root.folder(base, path).map_err(|why| format!("spec.chart.url: {why}"))?;
        context.note_use(&folder);
        self.folder = Some(folder.clone());

        let mut keys = chart.as_object().into_iter().flat_map(JsonObject::keys);
        if let Some(key) = keys.find(|key| *key != "url" && !OF_FOLDERS.contains(&key.as_str())) {
            return Err(format!(
                "spec.chart.{key} does not apply to a folder, whose content decides the version: remove it"
            ));
        }
        let unique_name = json!({ "uniqueName": self.unique_name() });
        if solar_api::malformed_text("Release", &unique_name).is_some() {
            return Err("its name cannot be its unique name: set spec.uniqueName to at most 63 lower-case letters, digits \
                        and inner hyphens"
                .to_owned());
        }
        let ignored = ignore::lists(&chart["ignoreFiles"])?;
        let objects = match Kind::of(&folder) {
            Kind::Chart => {
                if let Some(key) = ["variants", "variableSyntax"].iter().find(|it| chart.get(it).is_some()) {
                    return Err(format!(
                        "spec.chart.{key} is for manifests and kustomizations: give a chart overrides instead"
                    ));
                }
                None
            }
            Kind::Kustomization | Kind::Manifests => Some(self.read_objects(context, &folder)?),
        };
        for doubt in doubts_in_settings(spec, objects.as_ref()) {
            context.warn(format!("{}: {doubt}", self.title()));
        }
        self.recipe = Some(Recipe { folder, ignored, objects });
        Ok(())
    }

    fn read_objects(&self, context: &Context<'_>, folder: &Path) -> Result<Objects, String> {
        let (spec, chart) = (&self.object["spec"], &self.object["spec"]["chart"]);
        let variants = chart.get("variants").map(|it| folder::variants(context, folder, it)).transpose();
        let variants = variants.map_err(|why| format!("spec.chart.variants: {why}"))?;
        let syntax = Syntax::of(&chart["variableSyntax"])?;
        if let Some(variants) = &variants {
            for doubt in variant_doubts(spec, &variants.keys().map(String::as_str).collect::<Vec<_>>()) {
                context.warn(format!("{}: {doubt}", self.title()));
            }
        }
        check_variables(spec)?;
        if syntax != Syntax::Flux
            && paths_set_later(spec).any(|path| path == "variables")
            && listed_variables(spec).is_empty()
        {
            context.warn(format!(
                "{}: a cluster that lacks one of its variables keeps the text ${{NAME}}: list each as null in \
                 spec.values.variables",
                self.title()
            ));
        }
        Ok(Objects {
            variants,
            name: self.unique_name().to_owned(),
            namespace: spec["targetNamespace"].as_str().unwrap_or_default().to_owned(),
            variables: Variables { syntax, listed: listed_variables(spec) },
            patches: Some(patches(spec))
                .filter(|it| syntax == Syntax::Flux && !it.is_empty())
                .map(|it| json!(it).to_string()),
            has_key: spec["decryption"].is_object(),
            judges_external_secrets: judges_external_secrets(spec),
            restarts_on_config: self.restarts_on_config,
        })
    }

    /// Returns the object for the output, or all its errors.
    pub fn finish(
        mut self,
        context: &Context<'_>,
        packages: &BTreeMap<Recipe, Result<Arc<Package>, Vec<Unbuilt>>>,
        checkout: Option<&WorkTree>,
    ) -> Result<Object, Vec<Error>> {
        let (mut chart, title) = (None, self.title());
        let in_object = |why: String| Error { place: format!("{title}: "), cause: why.into() };
        let in_chart = |cause| Error { place: format!("{title}: spec.chart.url: "), cause };
        let mut errors: Vec<_> = self.errors.drain(..).map(in_object).collect();
        match self.recipe.as_ref().and_then(|recipe| packages.get(recipe)) {
            Some(Ok(package)) => chart = Some(self.name_chart(package)),
            Some(Err(causes)) => errors.extend(causes.iter().cloned().map(in_chart)),
            None => {}
        }
        let has_secrets = chart.as_ref().is_some_and(|it| it.package.has_encrypted_secrets);
        errors.extend(
            self.check(has_secrets).err().map(|why| Error { place: String::new(), cause: why.into() }),
        );
        if self.is_built && errors.is_empty() {
            errors.extend(self.annotate(context, checkout).err().map(in_object));
        }
        if !errors.is_empty() {
            return Err(errors);
        }
        // The field changes the values of a workload, and asks for a newer Flux.
        if chart.is_some()
            && !has_secrets
            && let Some(spec) = self.object["spec"].as_object_mut()
        {
            spec.remove("decryption");
        }
        if self.recipe.and_then(|it| it.objects?.patches).is_some()
            && let Some(helm) = self.object["spec"]["helm"].as_object_mut()
        {
            helm.remove("patches");
        }
        let mut object = Object { file: self.file, value: self.object, chart };
        object.set_prefix(&Prefix::none());
        Ok(object)
    }

    fn name_chart(&mut self, package: &Arc<Package>) -> Chart {
        let (namespace, unique_name) =
            (self.namespace().unwrap_or(DEFAULT_NAMESPACE), self.unique_name().to_owned());
        let path = format!("{namespace}/{unique_name}/{}", package.name.to_lowercase());
        self.object["spec"]["uniqueName"] = unique_name.into();
        self.object["spec"]["chart"] = json!({ "url": NO_PREFIX, "version": package.version });
        let objects = self.recipe.as_ref().and_then(|it| it.objects.as_ref());
        let settings =
            objects.map(|it| (&it.patches, it.has_key, it.judges_external_secrets, it.restarts_on_config));
        Chart { path, package: package.clone(), settings: json!(settings) }
    }

    /// Finds mistakes for which the API server or the controller would refuse the object.
    fn check(&self, has_secrets: bool) -> Result<(), String> {
        let in_file = |why: String| format!("{}: {why}", self.file);
        let mut object = self.object.clone();
        solar_input::drop_nulls(&mut object);
        sops::check(&object).map_err(in_file)?;
        let Some(kind) = check::own_kind(&self.object).map_err(in_file)? else { return Ok(()) };
        if self.is_built && names_folder(&object["spec"]) {
            // Its chart has failed, which has an error of its own.
            object["spec"]["chart"] = json!({ "url": NO_PREFIX, "version": "*" });
        }
        check::name_and_fields(kind, &object, DEFAULT_NAMESPACE).map_err(in_file)?;
        if kind == "Target" && !object["metadata"]["annotations"][LOGIN_ANNOTATION].is_null() {
            return Err(format!(
                "{}: remove the annotation {LOGIN_ANNOTATION}, which only `recover` sets",
                self.title()
            ));
        }
        if kind != "Release" {
            return Ok(());
        }
        let spec: ReleaseSpec = serde_path_to_error::deserialize(object["spec"].take())
            .map_err(|error| format!("{}: spec.{error}", self.title()))?;
        if has_secrets {
            let namespace = spec.target_namespace.as_deref().unwrap_or_default();
            settings::check(&spec.settings(), namespace).map_err(|why| format!("{}: {why}", self.title()))?;
        }
        PerCluster::of(&spec)
            .and_then(|it| it.fault)
            .map_or(Ok(()), |why| Err(format!("{}: {why}", self.title())))
    }

    fn annotate(&mut self, context: &Context<'_>, checkout: Option<&WorkTree>) -> Result<(), String> {
        let mut added = checkout.map(|it| it.annotations.clone()).unwrap_or_default();
        if let Some(folder) = &self.folder {
            added.push((SOURCE_FOLDER_ANNOTATION, context.root.show(folder)));
            added.extend(self.recorded_file.clone().map(|file| (SOURCE_FILE_ANNOTATION, file)));
        }
        added.extend(self.variants().map(|it| (SOURCE_VARIANTS_ANNOTATION, it)));
        for (key, text) in added {
            let annotations = &mut self.object["metadata"]["annotations"];
            if !annotations.is_object() && !annotations.is_null() {
                return Err("metadata.annotations must be a map".to_owned());
            }
            annotations[key] = text.into();
        }
        Ok(())
    }
}
