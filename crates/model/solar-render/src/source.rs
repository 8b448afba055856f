//! The address of a chart, and how a target cluster reaches it.

use solar_api::PullOptions;

use crate::check;
use crate::data_file::DataFile;
use crate::error::RenderError;

/// The input of an OCIRepository, except its `ref`.
pub(crate) struct Source<'a> {
    url: String,
    insecure: bool,
    settings: Vec<(&'static str, &'a str)>,
}

impl<'a> Source<'a> {
    /// Checks the input. `field` returns the path of a field in the RenderTask.
    pub(crate) fn new(
        field: impl Fn(&str) -> String,
        (repository, insecure): (&str, bool),
        pull_secret: Option<&'a str>,
        options: Option<&'a PullOptions>,
    ) -> Result<Self, RenderError> {
        let mut settings = Vec::new();
        if let Some(secret) = pull_secret.filter(|name| !name.is_empty()) {
            check::subdomain(&field("pullSecretName"), secret)?;
            settings.push(("pullSecretName", secret));
        }
        for (name, value) in options.into_iter().flat_map(PullOptions::fields) {
            check::subdomain(&field(&format!("pullOptions.{name}")), value)?;
            settings.push((name, value));
        }
        Ok(Self {
            url: check::repository_url(&field("repository"), repository, insecure)?,
            insecure,
            settings,
        })
    }

    /// Writes the entries that the template `solar.source` reads. `reference` becomes the `ref`.
    pub(crate) fn write(&self, file: &mut DataFile, reference: &[(&'static str, &str)]) {
        file.text("url", &self.url);
        file.flag("insecure", self.insecure);
        file.section("ref", |file| reference.iter().for_each(|(kind, text)| file.text(kind, text)));
        self.settings.iter().for_each(|(name, value)| file.text(name, value));
    }
}
