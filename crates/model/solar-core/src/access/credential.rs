//! Reads registry credentials from Secrets.
//!
//! Errors never contain anything of a Secret's content, not even the position of a syntax error.

use base64::engine::general_purpose::{GeneralPurpose, NO_PAD, PAD};
use base64::{Engine as _, alphabet};
use k8s_openapi::api::core::v1::Secret;
use oci_names::Credentials;
use serde_json::{Map, Value};

use crate::access::host;
use crate::access::hostname::is_within;
use crate::naming::object::ObjectName;
use crate::store::cache::Cache;
use crate::store::table::IndexKey;

const DOCKER_CONFIG_TYPE: &str = "kubernetes.io/dockerconfigjson";
const DOCKER_CONFIG_KEY: &str = ".dockerconfigjson";
/// The type of a Secret with one username and password, for no particular host.
pub const BASIC_AUTH_TYPE: &str = "kubernetes.io/basic-auth";
/// The default type of Secrets. SolAr uses it for a username and password.
const OPAQUE_TYPE: &str = "Opaque";

/// Decodes like Docker and kubelet: with or without padding, and with any trailing bits.
const PADDED: GeneralPurpose =
    GeneralPurpose::new(&alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));
const UNPADDED: GeneralPurpose =
    GeneralPurpose::new(&alphabet::STANDARD, NO_PAD.with_decode_allow_trailing_bits(true));

/// Why a Secret contains no usable credentials. Names the Secret's type and keys, never their content.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CredentialError {
    /// The Secret has an unsupported type.
    #[error(
        "the Secret has type {found:?}: use kubernetes.io/dockerconfigjson, kubernetes.io/basic-auth or Opaque"
    )]
    Type {
        /// The type; empty if the Secret has none.
        found: String,
    },
    /// A required key is missing or empty.
    #[error("the Secret has no key {key:?}, or the key is empty")]
    NoKey {
        /// The key.
        key: &'static str,
    },
    /// The value of a key cannot be parsed.
    #[error("the Secret's key {key:?} is malformed: {fault}")]
    Malformed {
        /// The key.
        key: &'static str,
        /// What is wrong with the value.
        fault: Fault,
    },
    /// The Secret has no entry for the host.
    #[error("the Secret's key {key:?} has no entry for {host}")]
    NoEntry {
        /// The key.
        key: &'static str,
        /// The normalised host.
        host: String,
    },
}

/// What is wrong with a value in a Secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The value is not UTF-8.
    #[error("it is not UTF-8")]
    Utf8,
    /// The value is not JSON.
    #[error("it is not JSON in line {line}")]
    Json {
        /// Where the parser has stopped.
        line: usize,
    },
    /// The value would be JSON without a comma after the last item.
    #[error("it is not JSON: remove the comma before the bracket in line {line}")]
    TrailingComma {
        /// The line of the closing bracket.
        line: usize,
    },
    /// `auths` is not an object.
    #[error("it has no object \"auths\"")]
    Auths,
    /// The host's entry is not an object.
    #[error("the host's entry in \"auths\" is not an object of texts")]
    Entry,
    /// The host's `auth` is not base64.
    #[error("\"auth\" of the host's entry is not base64")]
    Base64,
    /// The host's `auth` has no colon.
    #[error("\"auth\" of the host's entry is not of the form name:password")]
    Colon,
    /// The host's `auth` is not UTF-8 after decoding.
    #[error("\"auth\" of the host's entry does not decode to UTF-8 text")]
    AuthUtf8,
    /// A credential helper has the credentials, and is not available here.
    #[error(
        "a credential helper (\"credHelpers\" or \"credsStore\") has the credentials, which is not supported: put \
         \"auth\" into the host's entry in \"auths\""
    )]
    Helper,
    /// The host's entry contains no credentials.
    #[error(
        "the host's entry in \"auths\" holds neither \"auth\" nor \"username\" and \"password\" nor \"identitytoken\""
    )]
    NoCredential,
}

/// Returns whether a Registry in the namespace of `secret` uses this Secret for `host`.
pub fn is_named_for(cache: &Cache, secret: &ObjectName, host: &str) -> bool {
    let key = IndexKey::host(&secret.namespace, host);
    cache.registries.by(&key).any(|registry| registry.solar_secret.as_ref() == Some(secret))
}

/// Returns whether `secret` has one username and password, and does not say which host they are for. Only a Registry
/// that refers to such a Secret ties it to a host.
pub fn names_no_host(secret: &Secret) -> bool {
    matches!(secret.type_.as_deref(), Some(BASIC_AUTH_TYPE | OPAQUE_TYPE))
}

/// Returns the credentials in `secret` for `repository` on the normalised `host`.
///
/// A `kubernetes.io/basic-auth` or `Opaque` Secret serves any host. A `kubernetes.io/dockerconfigjson` Secret serves
/// the hosts in its entries. An entry may consist of a host with an optional port, scheme and path, and may contain `*`
/// within a label of the host. The entry with the longest path that contains `repository` wins, then an entry without
/// `*`. For an empty `repository` only entries without a path count.
pub fn of_secret(secret: &Secret, host: &str, repository: &str) -> Result<Credentials, CredentialError> {
    match secret.type_.as_deref() {
        Some(DOCKER_CONFIG_TYPE) => of_docker_config(text(secret, DOCKER_CONFIG_KEY)?, host, repository),
        _ if names_no_host(secret) => Ok(Credentials::Basic {
            username: text(secret, "username")?.to_owned(),
            password: text(secret, "password")?.to_owned(),
        }),
        other => Err(CredentialError::Type { found: other.unwrap_or_default().to_owned() }),
    }
}

fn text<'a>(secret: &'a Secret, key: &'static str) -> Result<&'a str, CredentialError> {
    let bytes = secret.data.as_ref().and_then(|data| data.get(key)).filter(|value| !value.0.is_empty());
    let bytes = bytes.ok_or(CredentialError::NoKey { key })?;
    std::str::from_utf8(&bytes.0).map_err(|_| CredentialError::Malformed { key, fault: Fault::Utf8 })
}

/// Like [`of_secret`], for the text of Docker's `config.json`.
pub fn of_docker_config(config: &str, host: &str, repository: &str) -> Result<Credentials, CredentialError> {
    let malformed = |fault| CredentialError::Malformed { key: DOCKER_CONFIG_KEY, fault };
    // The parser's error message would contain a part of the text.
    let config: Value = serde_json::from_str(config).map_err(|error| {
        let (line, is_comma) = (error.line(), error.to_string().starts_with("trailing comma"));
        malformed(if is_comma { Fault::TrailingComma { line } } else { Fault::Json { line } })
    })?;
    let helped = has_helper(&config, host);
    let auths = match config.get("auths") {
        Some(Value::Object(auths)) => auths,
        None if helped => return Err(malformed(Fault::Helper)),
        _ => return Err(malformed(Fault::Auths)),
    };
    match best_entry(auths, host, repository).map(of_entry) {
        // Docker leaves an empty entry if a credential helper has the credentials.
        None | Some(Err(Fault::NoCredential)) if helped => Err(malformed(Fault::Helper)),
        None => Err(CredentialError::NoEntry { key: DOCKER_CONFIG_KEY, host: host.to_owned() }),
        Some(credential) => credential.map_err(malformed),
    }
}

/// Returns whether the configuration names a credential helper for `host`.
fn has_helper(config: &Value, host: &str) -> bool {
    let named = |value: &Value| value.as_str().is_some_and(|name| !name.is_empty());
    let for_host = config.get("credHelpers").and_then(Value::as_object).is_some_and(|helpers| {
        helpers.iter().any(|(key, helper)| named(helper) && host::split_repository(key).0 == host)
    });
    for_host || config.get("credsStore").is_some_and(named)
}

fn best_entry<'a>(auths: &'a Map<String, Value>, host: &str, repository: &str) -> Option<&'a Value> {
    let matching = auths.iter().filter_map(|(key, entry)| Some((rank(key, host, repository)?, key, entry)));
    // Among equals the smallest key wins, so that the order of the map does not matter.
    let best = matching.max_by(|a, b| a.0.cmp(&b.0).then_with(|| b.1.cmp(a.1)))?;
    Some(best.2)
}

/// Returns how specific an entry's key is: the length of its path, and whether its host has no `*`. Returns `None` if
/// the key does not match.
fn rank(key: &str, host: &str, repository: &str) -> Option<(usize, bool)> {
    let (key_host, path) = host::split_repository(key);
    // Docker's legacy keys end in the version of the registry protocol.
    let path = ["v1", "v2"]
        .iter()
        .find_map(|v| path.strip_prefix(v))
        .filter(|p| p.is_empty() || p.starts_with('/'))
        .unwrap_or(&path);
    let path = path.trim_matches('/');
    let exact = key_host == host;
    (is_within(repository, path) && (exact || glob(&key_host, host))).then_some((path.len(), exact))
}

/// Returns whether `pattern` matches `host`. A `*` matches any part of one label. Ports must be equal.
fn glob(pattern: &str, host: &str) -> bool {
    if !pattern.contains('*') {
        return false;
    }
    let ports = |text: &str| text.rsplit_once(':').map(|(_, port)| port.to_owned());
    let name = |text: &str| text.rsplit_once(':').map_or(text.to_owned(), |(name, _)| name.to_owned());
    let (pattern_name, host_name) = (name(pattern), name(host));
    let (patterns, labels): (Vec<&str>, Vec<&str>) =
        (pattern_name.split('.').collect(), host_name.split('.').collect());
    ports(pattern) == ports(host)
        && patterns.len() == labels.len()
        && patterns.iter().zip(&labels).all(|(pattern, label)| glob_label(pattern, label))
}

fn glob_label(pattern: &str, label: &str) -> bool {
    let mut parts = pattern.split('*');
    let first = parts.next().unwrap_or_default();
    let Some(mut rest) = label.strip_prefix(first) else {
        return false;
    };
    let Some(last) = parts.next_back() else {
        return rest.is_empty();
    };
    for part in parts {
        let Some(at) = rest.find(part) else {
            return false;
        };
        rest = &rest[at + part.len()..];
    }
    rest.ends_with(last)
}

fn of_entry(entry: &Value) -> Result<Credentials, Fault> {
    let entry = entry.as_object().ok_or(Fault::Entry)?;
    if let Some(token) = field(entry, "identitytoken")? {
        return Ok(Credentials::IdentityToken { token: token.to_owned() });
    }
    if let Some(auth) = field(entry, "auth")? {
        return of_auth(auth);
    }
    let Some(username) = field(entry, "username")? else { return Err(Fault::NoCredential) };
    match entry.get("password") {
        None | Some(Value::Null) => Err(Fault::NoCredential),
        // An empty password is a password, as in `auth`.
        Some(Value::String(password)) => {
            Ok(Credentials::Basic { username: username.to_owned(), password: password.clone() })
        }
        Some(_) => Err(Fault::Entry),
    }
}

/// Returns a string field of an entry. An empty string counts as absent, as Docker writes it.
fn field<'a>(entry: &'a Map<String, Value>, name: &str) -> Result<Option<&'a str>, Fault> {
    match entry.get(name) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) => Ok(Some(text.as_str()).filter(|text| !text.is_empty())),
        Some(_) => Err(Fault::Entry),
    }
}

fn of_auth(auth: &str) -> Result<Credentials, Fault> {
    // Some encoders insert line breaks.
    let auth: String = auth.chars().filter(|character| !character.is_ascii_whitespace()).collect();
    let engine = if auth.ends_with('=') { PADDED } else { UNPADDED };
    let bytes = engine.decode(&auth).map_err(|_| Fault::Base64)?;
    let text = String::from_utf8(bytes).map_err(|_| Fault::AuthUtf8)?;
    let (username, password) = text.split_once(':').ok_or(Fault::Colon)?;
    if username.is_empty() {
        return Err(Fault::Colon);
    }
    // Old Docker clients pad the password with NUL characters.
    let password = password.trim_end_matches('\0');
    Ok(Credentials::Basic { username: username.to_owned(), password: password.to_owned() })
}
