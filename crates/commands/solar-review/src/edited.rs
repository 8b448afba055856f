//! Edited copies of a chart, for what differs on a cluster and `helm template` has no flag for.

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use kyaml::Node;
use solar_render::folder::Files;

const REVISION: &str = ".Release.Revision";

pub(crate) fn is_template(path: &str) -> bool {
    path.split('/').any(|part| part == "templates")
}

fn pack(files: &Files, edit: &dyn Fn(&str, &str) -> Option<String>) -> Option<Bytes> {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::none()));
    for (path, bytes) in files {
        let edited = str::from_utf8(bytes).ok().and_then(|text| edit(path, text));
        let bytes = edited.as_ref().map_or(&bytes[..], String::as_bytes);
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o644);
        archive.append_data(&mut header, format!("chart/{path}"), bytes).ok()?;
    }
    Some(archive.into_inner().ok()?.finish().ok()?.into())
}

/// Returns `version` with a digest, as Flux installs the chart.
pub(crate) fn version_with_digest(version: &str) -> String {
    format!("{}+0123456789ab", version.trim_start_matches('v').split('+').next().unwrap_or_default())
}

pub(crate) fn with_version(files: &Files, version: &str) -> Option<Bytes> {
    pack(files, &|path, text| {
        let mut documents = (path == "Chart.yaml").then(|| kyaml::parse(text))?.ok()?;
        documents.first_mut()?.root.set("version", Node::string(version));
        Some(kyaml::print(&documents))
    })
}

/// Returns the chart as it renders the second revision of its Helm release.
pub(crate) fn with_next_revision(files: &Files) -> Option<Bytes> {
    pack(files, &|path, text| is_template(path).then(|| next_revision(text)))
}

fn next_revision(template: &str) -> String {
    let is_name = |it: char| it.is_alphanumeric() || "$._".contains(it);
    let (mut edited, mut rest) = (String::new(), template);
    while let Some((before, after)) = rest.split_once(REVISION) {
        edited += before;
        let start = edited.trim_end_matches(is_name);
        if start.rfind("{{") > start.rfind("}}") && !start.ends_with(')') && !after.starts_with(is_name) {
            edited.replace_range(start.len().., "2");
        } else {
            edited += REVISION;
        }
        rest = after;
    }
    edited + rest
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_chart_that_prints_its_version_as_it_is_gets_a_copy_with_a_digest() {
        for (template, expected) in [
            ("{{ .Chart.Version }}", Some("shop 1.2.0+0123456789ab")),
            (r#"{{ .Chart.Version | replace "+" "_" }}"#, None),
        ] {
            let files = [
                ("Chart.yaml", "apiVersion: v2\nname: shop\nversion: v1.2.0\n"),
                ("templates/a.yaml", template),
            ];
            let files = files.map(|(path, text)| (path.to_owned(), text.into())).into();
            let chart = crate::Chart::new(super::pack(&files, &|_, _| None).unwrap()).unwrap();
            assert_eq!(chart.with_digest.map(|it| crate::Chart::new(it).unwrap().title).as_deref(), expected);
        }
    }

    #[test]
    fn the_revision_is_only_replaced_where_a_number_can_stand() {
        for (template, expected) in [
            (
                "a-{{.Release.Revision}} {{ add $.Release.Revision $it.top.Release.Revision }}",
                Some("a-{{2}} {{ add 2 2 }}"),
            ),
            ("{{ .Values.a }} .Release.Revision", None),
            ("{{ (first .).Release.Revision }} {{ .Release.Revisions }}", None),
        ] {
            assert_eq!(super::next_revision(template), expected.unwrap_or(template));
        }
    }
}
