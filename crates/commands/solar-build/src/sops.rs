//! Decides what becomes of the files and objects that SOPS has encrypted. No message quotes a value.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value;
use solar_api::names::LAST_APPLIED_ANNOTATION;

use crate::objects::{self, Found};

/// How each value begins that SOPS has encrypted.
const CIPHERTEXT: &str = "ENC[AES256_GCM,";
/// The texts by which Flux recognizes an encrypted file in a Secret.
const FILE_MARKS: [&str; 4] = ["mac: ENC[", "\"mac\": \"ENC[", "sops_mac=ENC[", "[sops]"];
const ENTRIES: [&str; 2] = ["data", "stringData"];
/// The API group of sops-secrets-operator, which decrypts its own kind.
const OPERATOR: &str = "isindir.github.com/";

pub(crate) const REFUSAL: &str = "it is encrypted with SOPS, which solar-controller does not support in this place. It only delivers an \
                                  encrypted Secret among the manifests of a workload, or in the `files` of a secretGenerator: move it there";
pub(crate) const NO_KEY: &str =
    "it is encrypted with SOPS: name the Secret with the key in spec.decryption.secretRef.name";
const AGAIN: &str = "encrypt the file with --encrypted-regex '^(data|stringData)$'";

/// Returns whether a file has the checksum that SOPS adds in each of its formats, other than in a SopsSecret.
pub(crate) fn is_encrypted(text: &str) -> bool {
    let has_checksum = |document: &str| {
        let mut encrypted = document.match_indices(CIPHERTEXT);
        encrypted.any(|(at, _)| document[..at].trim_end_matches([' ', '"', '\'', ':', '=']).ends_with("mac"))
    };
    text.split("\n---").any(|it| has_checksum(it) && !(it.contains(OPERATOR) && it.contains("SopsSecret")))
}

/// Refuses an encrypted file in a place from which no chart delivers it. Flux itself also decrypts `envs`, patches and other kinds.
/// Nothing would decrypt a file of a Helm chart, a values file, or a Secret for the management cluster.
pub(crate) fn check_text(bytes: &[u8]) -> Result<(), String> {
    if is_encrypted(&String::from_utf8_lossy(bytes)) { Err(REFUSAL.to_owned()) } else { Ok(()) }
}

fn is_of_operator(object: &Value) -> bool {
    object["kind"] == "SopsSecret" && object["apiVersion"].as_str().is_some_and(|it| it.starts_with(OPERATOR))
}

/// Refuses a document with the metadata of SOPS in such a place.
pub(crate) fn check(document: &Value) -> Result<(), String> {
    let metadata = &document["sops"];
    let is_object = document["apiVersion"].is_string() && document["kind"].is_string();
    let has_metadata = metadata.is_object() && (is_object || metadata.get("mac").is_some());
    if has_metadata && !is_of_operator(document) { Err(REFUSAL.to_owned()) } else { Ok(()) }
}

/// A text may explain the form, but would not go on as far as the initialization vector.
fn has_ciphertext(text: &str) -> bool {
    text.starts_with(CIPHERTEXT) || text.split_once(CIPHERTEXT).is_some_and(|(_, rest)| rest.contains(",iv:"))
}

/// Returns the path of the first ciphertext in `value`.
fn first_ciphertext(value: &Value) -> Option<String> {
    solar_input::paths_of_texts(value, has_ciphertext).into_iter().next()
}

/// Returns the entries of a Secret that are not empty, each with its field and its key.
pub(crate) fn entries(secret: &Value) -> impl Iterator<Item = (&'static str, &str, &Value)> {
    let all = ENTRIES.into_iter().flat_map(|field| {
        secret[field].as_object().into_iter().flatten().map(move |(key, value)| (field, key.as_str(), value))
    });
    all.filter(|(.., value)| !value.is_null() && *value != "")
}

/// What an entry of a Secret contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Entry {
    Plain,
    /// A text that SOPS has encrypted in place.
    Text,
    /// The same for a number, a boolean, a list or a map.
    Other,
    /// A whole encrypted file.
    File,
    /// Ciphertext that Flux would not recognize.
    Stray,
}

impl Entry {
    fn of(field: &str, value: &Value) -> Self {
        let Some(text) = value.as_str() else {
            return if first_ciphertext(value).is_some() { Self::Other } else { Self::Plain };
        };
        if text.starts_with(CIPHERTEXT) {
            return if text.ends_with(",type:str]") { Self::Text } else { Self::Other };
        }
        let decoded = BASE64_STANDARD.decode(text.replace('\n', "")).ok().filter(|_| field == "data");
        match decoded.as_deref().map(String::from_utf8_lossy) {
            Some(it) if has_ciphertext(&it) && FILE_MARKS.iter().any(|mark| it.contains(mark)) => Self::File,
            Some(it) if has_ciphertext(&it) => Self::Stray,
            _ if has_ciphertext(text) => Self::Stray,
            _ => Self::Plain,
        }
    }
}

/// Returns whether Flux must decrypt `object`. `has_key` says whether its Release has `spec.decryption`.
///
/// The error names a field that Flux would apply as ciphertext, would print in its logs, or that the chart would publish.
pub(crate) fn examine(object: &Value, has_key: bool) -> Result<bool, String> {
    if is_of_operator(object) {
        return Ok(false);
    }
    let is_secret = object["kind"] == "Secret" && object["apiVersion"] == "v1";
    let may_be_encrypted =
        |field: &str| field == "sops" || is_secret && ENTRIES.contains(&field) && object[field].is_object();
    let mut others = object.as_object().into_iter().flatten().filter(|(field, _)| !may_be_encrypted(field));
    if let Some(path) = others.find_map(|(field, it)| Some(format!("{field}{}", first_ciphertext(it)?))) {
        return Err(format!(
            "{path} is encrypted with SOPS, which solar-controller only supports for the data of a Secret: keep it in one, and \
             {AGAIN}"
        ));
    }
    if !is_secret {
        // A document that only shares its file with a Secret has the checksum, but nothing to decrypt.
        return if first_ciphertext(&object["sops"]["mac"]).is_some() {
            Ok(false)
        } else {
            check(object).map(|()| false)
        };
    }
    let metadata = &object["sops"];
    let has_metadata = metadata["mac"].as_str().is_some_and(|it| it.starts_with(CIPHERTEXT));
    let entries: Vec<_> =
        entries(object).map(|(field, key, it)| (field, key, Entry::of(field, it))).collect();
    // Without a key, an encrypted file is meant for a program that decrypts it itself.
    let is_encrypted = has_metadata || has_key && entries.iter().any(|it| it.2 == Entry::File);
    for (field, key, entry) in entries {
        let problem = match (entry, has_metadata) {
            (Entry::Text, true) | (Entry::File, false) => continue,
            (Entry::Plain, _) if !is_encrypted => continue,
            (Entry::Other, true) => {
                "is no text, and Flux would print it in its logs: put it in quotes, and encrypt the file again".to_owned()
            }
            (Entry::Plain | Entry::File | Entry::Stray, true) | (Entry::Plain, false) => format!(
                "is not encrypted like the rest. solar-controller refuses that, because the chart would publish it: move it to a Secret of \
                 its own, or {AGAIN}"
            ),
            (Entry::Text | Entry::Other | Entry::Stray, false) => format!(
                "is encrypted, but sops.mac is missing, so Flux would apply the ciphertext: write a whole Secret, and {AGAIN}"
            ),
        };
        return Err(format!("{field}.{key} {problem}"));
    }
    match is_encrypted {
        false if metadata.is_object() => Err(format!("sops.mac is missing: {AGAIN}")),
        false => Ok(false),
        true if !has_key => Err(NO_KEY.to_owned()),
        true => check_settings(object).map(|()| true),
    }
}

/// Removes the metadata of SOPS from an `object` that has passed [`examine`] as plain. SOPS adds it to each document of a file, also
/// to a Deployment beside a Secret. The cluster would refuse the field.
pub(crate) fn remove_metadata(object: &mut Value) {
    if check(object).is_err()
        && let Some(fields) = object.as_object_mut()
    {
        fields.remove("sops");
    }
}

/// Puts the kind and the name of `object` before the error `why`, unless they are missing or encrypted.
pub(crate) fn with_title(object: &Value, why: &str) -> String {
    let is_readable = |it: &Value| it.as_str().is_some_and(|it| !has_ciphertext(it));
    let has_title = is_readable(&object["kind"]) && is_readable(&object["metadata"]["name"]);
    if has_title { format!("{}: {why}", objects::title(object)) } else { why.to_owned() }
}

/// Refuses the settings with which Flux would not decrypt a Secret, or not in time, and a readable copy of its data.
fn check_settings(secret: &Value) -> Result<(), String> {
    let is_set = |value: &Value| value.as_str().is_some_and(|it| !it.is_empty());
    let options = ["encrypted_comment_regex", "unencrypted_comment_regex"];
    if let Some(option) = options.iter().find(|it| is_set(&secret["sops"][it])) {
        return Err(format!("sops.{option} depends on comments, which do not reach the cluster: {AGAIN}"));
    }
    for field in ["annotations", "labels"] {
        for (name, value) in
            [("decrypt", "disabled"), ("reconcile", "disabled"), ("ssa", "ignore"), ("ssa", "ifnotpresent")]
        {
            let key = format!("kustomize.toolkit.fluxcd.io/{name}");
            if secret["metadata"][field][&key].as_str().is_some_and(|it| it.eq_ignore_ascii_case(value)) {
                return Err(format!(
                    "metadata.{field} has {key}, so the cluster would not get its content: remove that"
                ));
            }
        }
    }
    if is_set(&secret["metadata"]["annotations"][LAST_APPLIED_ANNOTATION]) {
        return Err(format!(
            "metadata.annotations has {LAST_APPLIED_ANNOTATION}, which repeats the data unencrypted, so the chart would publish \
             it: remove that with `sops edit`, and change the passwords if the file was committed"
        ));
    }
    // With a hook, a wrong key would pass the canary.
    if is_set(&secret["metadata"]["annotations"]["helm.sh/hook"]) {
        return Err("metadata.annotations has helm.sh/hook, but an encrypted Secret cannot be a hook: deliver it with a Release \
                    of its own, and name that in dependsOn"
            .to_owned());
    }
    Ok(())
}

/// Refuses ciphertext that kustomize has taken away from its place in the `written` documents. Its key and its name are bound to it.
pub(crate) fn check_places(secret: &Value, written: &Found) -> Result<(), String> {
    for (field, key, value) in entries(secret).filter(|(.., it)| first_ciphertext(it).is_some()) {
        let is_in_place = |it: &Value| it[field][key] == *value && it["sops"]["mac"] == secret["sops"]["mac"];
        let origin = written.iter().find(|(_, it)| entries(it).any(|(.., other)| other == value));
        if let Some((file, _)) = origin.filter(|_| !written.iter().any(|(_, it)| is_in_place(it))) {
            return Err(format!(
                "{field}.{key} has another name or another Secret in {file}, so Flux could not decrypt it: edit that file with \
                 sops instead of patching it"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const TEXT: &str = "ENC[AES256_GCM,data:YQ==,iv:Yg==,tag:Yw==,type:str]";

    /// Returns an encrypted Secret with `more` merged into its fields.
    fn secret(more: Value) -> Value {
        let mut secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "db" },
            "stringData": { "password": TEXT }, "sops": { "mac": TEXT },
        });
        secret.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        secret
    }

    #[test]
    fn each_format_is_recognized_but_not_a_chart_that_configures_sops() {
        let of_operator =
            "apiVersion: isindir.github.com/v1alpha3\nkind: SopsSecret\nsops:\n  mac: ENC[AES256_GCM,data:a]";
        for (text, is_refused) in [
            ("sops:\n  mac: ENC[AES256_GCM,data:a]", true),
            (r#"{"sops": {"mac": "ENC[AES256_GCM,data:a]"}}"#, true),
            ("sops_mac=ENC[AES256_GCM,data:a]", true),
            ("Values such as ENC[AES256_GCM,data:a] are encrypted", false),
            (of_operator, false),
            (&format!("{of_operator}\n---\nsops:\n  mac: ENC[AES256_GCM,data:a]"), true),
        ] {
            assert_eq!(check_text(text.as_bytes()).is_err(), is_refused, "{text}");
        }
        assert!(check(&json!({ "sops": { "enabled": true } })).is_ok());
        assert!(check(&json!({ "sops": { "mac": "" } })).is_err());
        assert!(check(&json!({ "apiVersion": "v1", "kind": "Secret", "sops": {} })).is_err());
    }

    #[test]
    fn a_secret_is_only_delivered_if_flux_decrypts_all_of_it_in_silence() {
        let file = |text: &str| BASE64_STANDARD.encode(text);
        let whole = file(&format!("a: {TEXT}\nsops:\n  mac: {TEXT}\n"));
        let generated = |data: Value| json!({ "sops": null, "stringData": null, "data": data });
        let annotated = |key: &str, value: &str| json!({ "metadata": { "annotations": { key: value } } });
        for (more, has_key, expected) in [
            (json!({}), true, "encrypted"),
            (json!({ "data": { "a": TEXT, "empty": "", "none": null } }), true, "encrypted"),
            (generated(json!({ "a.yaml": whole })), true, "encrypted"),
            (generated(json!({ "a.yaml": whole })), false, "plain"),
            (generated(json!({ "a": file("sesame") })), true, "plain"),
            (json!({ "apiVersion": "isindir.github.com/v1alpha3", "kind": "SopsSecret" }), false, "plain"),
            (json!({ "kind": "Service", "stringData": null }), true, "plain"),
            (json!({}), false, "it is encrypted with SOPS: name the Secret"),
            (json!({ "sops": null }), false, "stringData.password is encrypted, but sops.mac is missing"),
            (json!({ "sops": {}, "stringData": null }), true, "sops.mac is missing"),
            (generated(json!({ "A": file(TEXT) })), true, "data.A is encrypted, but sops.mac is missing"),
            (generated(json!({ "a.yaml": whole, "b": file("sesame") })), true, "data.b is not encrypted"),
            (json!({ "data": { "user": file("sesame") } }), true, "data.user is not encrypted"),
            (json!({ "data": { "port": 5432 } }), true, "data.port is not encrypted"),
            (json!({ "data": { "port": TEXT.replace("str", "int") } }), true, "data.port is no text"),
            (json!({ "data": { "db": { "a": TEXT } } }), true, "data.db is no text"),
            (json!({ "data": TEXT }), true, "data is encrypted with SOPS"),
            (json!({ "type": TEXT }), true, "type is encrypted with SOPS"),
            (json!({ "kind": "ConfigMap" }), true, "stringData.password is encrypted with SOPS"),
            (annotated("a", &format!("x-{TEXT}")), true, "metadata.annotations.a is encrypted with SOPS"),
            (
                json!({ "sops": { "mac": TEXT, "encrypted_comment_regex": "a" } }),
                true,
                "sops.encrypted_comment_regex",
            ),
            (
                annotated("kustomize.toolkit.fluxcd.io/decrypt", "Disabled"),
                true,
                "metadata.annotations has kustomize",
            ),
            (
                annotated("kustomize.toolkit.fluxcd.io/ssa", "IfNotPresent"),
                true,
                "metadata.annotations has kustomize",
            ),
            (annotated("helm.sh/hook", "pre-install"), true, "metadata.annotations has helm.sh/hook"),
            (annotated(LAST_APPLIED_ANNOTATION, "sesame"), true, "metadata.annotations has kubectl"),
        ] {
            let found = examine(&secret(more.clone()), has_key);
            let found = found.map_or_else(|why| why, |it| if it { "encrypted" } else { "plain" }.to_owned());
            assert!(found.starts_with(expected) && !found.contains("sesame"), "{more}: {found}");
        }
    }

    #[test]
    fn ciphertext_must_keep_its_name_and_its_secret() {
        let written = vec![("db.yaml".to_owned(), secret(json!({})))];
        for (more, is_refused) in [
            (json!({ "metadata": { "name": "prod-db", "namespace": "prod" } }), false),
            (json!({ "stringData": { "other": TEXT.replace("YQ", "ZA") } }), false),
            (json!({ "stringData": { "renamed": TEXT } }), true),
            (json!({ "stringData": null, "data": { "password": TEXT } }), true),
            (json!({ "sops": { "mac": TEXT.replace("YQ", "ZA") } }), true),
        ] {
            assert_eq!(check_places(&secret(more.clone()), &written).is_err(), is_refused, "{more}");
        }
    }
}
