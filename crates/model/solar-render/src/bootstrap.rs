//! The bootstrap chart of a Target: an OCIRepository and a HelmRelease for each of its releases.

use serde_json::json;
use solar_api::{BootstrapConfig, BootstrapInput, BootstrapRelease, JsonObject};
use solar_core::naming::fit::fit;
use solar_core::naming::identity::Identity;

use crate::chart::{self, RenderedChart};
use crate::data_file::DataFile;
use crate::error::RenderError;
use crate::helm_storage::Repeated;
use crate::release::MAX_LABEL_VALUE;
use crate::source::Source;
use crate::{check, values_json};

const TEMPLATES: [(&str, &str); 6] = [
    ("templates/_arrivals.tpl", include_str!("../templates/bootstrap/_arrivals.tpl")),
    ("templates/_failure.tpl", include_str!("../templates/shared/_failure.tpl")),
    ("templates/_fields.tpl", include_str!("../templates/shared/_fields.tpl")),
    ("templates/_name.tpl", include_str!("../templates/shared/_name.tpl")),
    ("templates/guard.yaml", include_str!("../templates/bootstrap/guard.yaml")),
    ("templates/releases.yaml", include_str!("../templates/bootstrap/releases.yaml")),
];

/// The fields of an entry that the chart contains as JSON text. The templates read some, and later charts copy all.
const SETTINGS: [&str; 21] = [
    "aheadSince",
    "borrowedLabels",
    "chart",
    "dependsOn",
    "formerDependents",
    "found",
    "hasSelector",
    "inherited",
    "keep",
    "keepIsPending",
    "keptKinds",
    "maxUninstalls",
    "namespaceLabels",
    "overrides",
    "readings",
    "removal",
    "settingsHash",
    "takenOver",
    "targetValues",
    "versionHash",
    "withdrawnVersions",
];

/// Renders the chart that installs the release charts of a Target.
pub fn render_bootstrap(config: &BootstrapConfig) -> Result<RenderedChart, RenderError> {
    let releases = &config.input.releases;
    let entries = releases
        .iter()
        .map(|(name, release)| Entry::new(name, release, &config.input.userdata))
        .collect::<Result<Vec<_>, _>>()?;
    config.input.invalid_release().map_or(Ok(()), |sentence| Err(RenderError(sentence)))?;
    for (name, release) in releases {
        let is_nameless = |it: &&String| releases.get(*it).is_some_and(|it| it.identity.is_none());
        if let Some(dependency) = release.depends_on.iter().find(is_nameless) {
            return Err(RenderError(format!(
                "spec.bootstrap.input.releases[{dependency:?}] needs an identity, because {name} depends on it"
            )));
        }
    }
    let userdata = values_json::to_json(&config.input.userdata, "spec.bootstrap.input.userdata")?;

    let mut file = DataFile::new();
    file.comment(
        "What the templates of this chart read. The templates are the same in every bootstrap chart.",
    );
    if releases.is_empty() {
        file.empty_section("releases");
    } else {
        file.section("releases", |file| {
            for entry in &entries {
                file.named_section(entry.unique_name, |file| entry.write(file));
            }
        });
    }
    file.comment("Userdata of the Target as JSON text, handed on as it stands.");
    file.text("userdataJSON", &userdata);
    file.comment(
        "The workloads that were removed on purpose, and the Releases that are held without an entry.",
    );
    file.text("recordJSON", &record(&config.input)?);
    // Each HelmRelease gets the userdata.
    let gaps: Vec<_> =
        entries.iter().map(|it| it.settings.len() + it.values.as_ref().map_or(0, String::len)).collect();
    let repeated = Repeated { text: &userdata, gaps: &gaps };
    let notes = crate::record::annotations(&config.input.record)?;
    chart::build("spec.bootstrap.chart", &config.chart, &notes, &TEMPLATES, file.finish(), repeated)
}

/// Returns what the guard reads besides the entries, as JSON text.
fn record(input: &BootstrapInput) -> Result<String, RenderError> {
    for (at, record) in input.removed.iter().enumerate() {
        if Identity::parse(&record.identity).is_none() {
            let identity = &record.identity;
            return Err(RenderError(format!(
                "spec.bootstrap.input.removed[{at}].identity {identity:?} is not an identity"
            )));
        }
    }
    let fields = [("held", json!(input.held)), ("removed", json!(input.removed))];
    let fields = fields.into_iter().map(|(key, list)| (key.to_owned(), list));
    values_json::to_json(&fields.collect(), "spec.bootstrap.input")
}

/// A release that has passed the checks.
struct Entry<'a> {
    unique_name: &'a str,
    release: &'a BootstrapRelease,
    source: Source<'a>,
    identity: Option<Identity<'a>>,
    /// The values from the Target, as JSON text.
    values: Option<String>,
    /// Its [`SETTINGS`], as JSON text.
    settings: String,
}

impl<'a> Entry<'a> {
    fn new(
        unique_name: &'a str,
        release: &'a BootstrapRelease,
        userdata: &JsonObject,
    ) -> Result<Self, RenderError> {
        check::label("a key of spec.bootstrap.input.releases", unique_name)?;
        let field = |field: &str| format!("spec.bootstrap.input.releases[{unique_name:?}].{field}");
        check::tag(&field("tag"), &release.tag)?;
        check::digest(&field("digest"), &release.digest)?;
        let identity = release.identity.as_deref().map(|text| check::identity(&field("identity"), text));
        let address = (release.repository.as_str(), release.insecure);
        let source =
            Source::new(field, address, release.pull_secret_name.as_deref(), release.pull_options.as_ref())?;
        let values = solar_core::charts::values::of_entry(release, userdata).map_err(RenderError)?;
        let values = values.map(|values| values_json::to_json(&values, "values"));
        Ok(Self {
            unique_name,
            release,
            source,
            identity: identity.transpose()?,
            values: values.transpose()?,
            settings: values_json::of_fields(release, |key| SETTINGS.contains(&key))?,
        })
    }

    fn write(&self, file: &mut DataFile) {
        file.text("label", &fit(self.unique_name, MAX_LABEL_VALUE));
        self.source.write(file, &[("tag", &self.release.tag), ("digest", &self.release.digest)]);
        if let Some(identity) = self.identity {
            file.text("name", identity.name);
            file.text("identity", &identity.to_string());
        }
        file.text_if_any("settingsJSON", &self.settings);
        for (key, text) in [("revision", &self.release.revision), ("targetValuesJSON", &self.values)] {
            if let Some(text) = text {
                file.text(key, text);
            }
        }
    }
}
