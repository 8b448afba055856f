//! The fields of a Release that only `build` and `plan` read.
//!
//! The CRD declares them in order to refuse them. An API server drops unknown fields for some clients, and a Release
//! without its `valuesFiles` would roll out the defaults of its chart.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    JSON, JSONSchemaProps, JSONSchemaPropsOrArray, ValidationRule,
};

const ADVICE: &str = "apply the output of `solar-controller build` instead of this file";

/// Adds the fields to `root`, the schema of a Release. The version of a chart becomes optional, because a folder has none.
pub(crate) fn declare(root: &mut JSONSchemaProps) {
    let path = JSONSchemaProps { type_: Some("string".to_owned()), ..JSONSchemaProps::default() };
    let values_files = JSONSchemaProps {
        type_: Some("array".to_owned()),
        description: Some(
            "For `solar-controller build`: values files, relative to this file. They are merged in order, before `values`."
                .to_owned(),
        ),
        items: Some(JSONSchemaPropsOrArray::Schema(Box::new(path.clone()))),
        ..JSONSchemaProps::default()
    };
    for owner in [&["spec"][..], &["spec", "overrides", "*"]] {
        if let Some(owner) = field(root, owner) {
            owner.properties.get_or_insert_default().insert("valuesFiles".to_owned(), values_files.clone());
        }
    }
    if let Some(spec) = field(root, &["spec"]) {
        let restart_on_config = JSONSchemaProps {
            type_: Some("boolean".to_owned()),
            description: Some(
                "For `solar-controller build`: whether the Pods of manifests and overlays restart when a ConfigMap or Secret \
                 of their folder changes. It has no effect on a Helm chart."
                    .to_owned(),
            ),
            ..JSONSchemaProps::default()
        };
        spec.properties.get_or_insert_default().insert("restartOnConfig".to_owned(), restart_on_config);
    }
    if let Some(chart) = field(root, &["spec", "chart"]) {
        let one_of = |words: &[&str]| JSONSchemaProps {
            enum_: Some(words.iter().map(|word| JSON((*word).into())).collect()),
            ..path.clone()
        };
        let names = JSONSchemaPropsOrArray::Schema(Box::new(one_of(&[".sourceignore", ".fleetignore"])));
        for (name, description, schema) in [
            (
                "variants",
                "the folders of the variants below `url`, such as `overlays/*`. It also takes a map from names to folders.",
                path.clone(),
            ),
            (
                "variableSyntax",
                "`Flux` adds defaults, escapes, numbers, and variables in patches. The default is `Plain`.",
                one_of(&["Plain", "Flux"]),
            ),
            (
                "ignoreFiles",
                "the ignore files that keep files out of the chart: `.sourceignore`, `.fleetignore`.",
                JSONSchemaProps { items: Some(names), ..values_files },
            ),
        ] {
            let description = Some(format!("For `solar-controller build`: {description}"));
            let schema = JSONSchemaProps { description, ..schema };
            chart.properties.get_or_insert_default().insert(name.to_owned(), schema);
        }
        chart.required.iter_mut().for_each(|names| names.retain(|name| name != "version"));
    }
}

/// Adds the rules that refuse a Release with these fields, or with a folder as its chart.
pub(crate) fn refuse(root: &mut JSONSchemaProps) {
    let not_built = |what: &str| format!("the Release has not been built, and still has {what}: {ADVICE}");
    // One message is enough for a folder, so the rule for the form of the address lets it pass.
    let url = field(root, &["spec", "chart", "url"]);
    for form in url.into_iter().flat_map(|url| url.x_kubernetes_validations.iter_mut().flatten()) {
        form.rule.push_str(" || self.startsWith('file:')");
    }
    for (owner, rule, message) in [
        (&["spec"][..], "!has(self.valuesFiles)", not_built("valuesFiles")),
        (&["spec"], "!has(self.restartOnConfig)", not_built("restartOnConfig")),
        (&["spec", "overrides"], "self.all(entry, !has(entry.valuesFiles))", not_built("valuesFiles")),
        (
            &["spec", "chart"],
            "!self.url.startsWith('file:') && !has(self.variants) && !has(self.variableSyntax) && !has(self.ignoreFiles)",
            not_built("a folder as its chart"),
        ),
        (
            &["spec", "chart"],
            "has(self.version) || self.url.startsWith('file:')",
            "spec.chart.version is required: name a version, or a range such as 6.7.x".to_owned(),
        ),
    ] {
        if let Some(owner) = field(root, owner) {
            let rule =
                ValidationRule { rule: rule.to_owned(), message: Some(message), ..ValidationRule::default() };
            owner.x_kubernetes_validations.get_or_insert_default().push(rule);
        }
    }
}

/// Returns the schema at `path`, in which `*` stands for the entries of a list.
pub(crate) fn field<'a>(root: &'a mut JSONSchemaProps, path: &[&str]) -> Option<&'a mut JSONSchemaProps> {
    path.iter().try_fold(root, |schema, name| match (*name, &mut schema.items) {
        ("*", Some(JSONSchemaPropsOrArray::Schema(entry))) => Some(&mut **entry),
        _ => schema.properties.as_mut()?.get_mut(*name),
    })
}
