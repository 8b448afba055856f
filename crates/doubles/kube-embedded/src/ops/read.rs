//! The get and list operations.

use std::{collections::BTreeMap, sync::Arc};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use serde::{Deserialize, Serialize};

use super::{OperationResult, Target, filter::Filter};
use crate::{
    status::ApiError,
    store::{
        State,
        object::{Key, Object},
        table::Table,
    },
};

/// Reads an object. Fails if the requested resource version is newer than the server's.
pub(crate) fn get(state: &State, target: &Target, version: &str) -> Result<OperationResult, ApiError> {
    if let Some(requested) = watch_version(version)?.filter(|requested| *requested > state.revision) {
        return Err(too_new(requested, state.revision));
    }
    let key = Key::new(&target.namespace, &target.name);
    state
        .get(target.resource.table, &key)
        .map(|object| OperationResult::one(200, object.clone(), Vec::new()))
        .ok_or_else(|| ApiError::not_found(target.resource.subject(), &target.name))
}

/// Options of a list.
#[derive(Debug, Clone, Default)]
pub(crate) struct ListOptions {
    pub limit: usize,
    pub continues: String,
    pub resource_version: String,
    pub version_match: String,
    /// How many revisions old the list is; set by a fault.
    pub stale: u64,
}

/// The content of a continue token.
#[derive(Debug, Serialize, Deserialize)]
struct Continue {
    /// The revision of the whole list.
    rv: u64,
    /// The last key of the previous page.
    ns: String,
    name: String,
    /// The number of objects on the previous pages.
    seen: usize,
}

/// The revision of a list, and the position where it starts.
struct Start {
    revision: u64,
    after: Option<Key>,
    seen: usize,
}

impl Start {
    fn at(revision: u64) -> Self {
        Self { revision, after: None, seen: 0 }
    }
}

/// The number of objects that a namespace (empty: all) had before the changes in `undo`.
fn total(table: &Table, namespace: &str, undo: &BTreeMap<Key, Option<Arc<Object>>>) -> usize {
    let (mut removed, mut created) = (0, 0);
    for (key, old) in undo.iter().filter(|(key, _)| namespace.is_empty() || *key.namespace == *namespace) {
        match (old.is_some(), table.get(key).is_some()) {
            (true, false) => removed += 1,
            (false, true) => created += 1,
            _ => {}
        }
    }
    (table.count_in(namespace) + removed).saturating_sub(created)
}

/// Lists objects at the current revision, or at that of a continued or exact list.
pub(crate) fn list(
    state: &State,
    target: &Target,
    filter: &Filter,
    options: &ListOptions,
) -> Result<OperationResult, ApiError> {
    let table = state.tables.get(&target.resource.table).ok_or_else(ApiError::unknown_path)?;
    let Start { revision, after, seen } = start(state, target, options)?;
    if revision < table.floor {
        return Err(too_old(options));
    }
    let undo = table.undo(revision);
    let limit = if options.limit == 0 { usize::MAX } else { options.limit };
    let mut matching = objects_before(table, filter, after.as_ref(), &undo).filter(|o| filter.matches(o));
    let objects: Vec<_> = matching.by_ref().take(limit).cloned().collect();
    let more = matching.next().is_some();
    let continues = objects.last().filter(|_| more).map(|last| {
        let token = Continue {
            rv: revision,
            ns: last.key.namespace.to_string(),
            name: last.key.name.to_string(),
            seen: seen + objects.len(),
        };
        BASE64.encode(serde_json::to_vec(&token).unwrap_or_default())
    });
    let remaining = (more && filter.matches_all())
        .then(|| total(table, &filter.namespace, &undo).saturating_sub(seen + objects.len()));
    Ok(OperationResult::Many { objects, revision, continues, remaining })
}

/// Determines the revision of a list, and the key after which it starts.
fn start(state: &State, target: &Target, options: &ListOptions) -> Result<Start, ApiError> {
    if !options.continues.is_empty() {
        if !matches!(options.resource_version.as_str(), "" | "0") {
            return Err(ApiError::bad_request(
                "specifying resource version is not allowed when using continue",
            ));
        }
        let invalid = || ApiError::bad_request("continue key is not valid: the token is not from this list");
        let bytes = BASE64.decode(&options.continues).map_err(|_| invalid())?;
        let token: Continue = serde_json::from_slice(&bytes).map_err(|_| invalid())?;
        // As in kube-apiserver, a token holds a key but no kind, so it also works for lists of other kinds.
        let fits =
            (target.namespace.is_empty() || *token.ns == *target.namespace) && token.rv <= state.revision;
        return if fits {
            Ok(Start { revision: token.rv, after: Some(Key::new(&token.ns, &token.name)), seen: token.seen })
        } else {
            Err(invalid())
        };
    }
    let requested = parse_version(&options.resource_version)?;
    match (requested, options.version_match.as_str()) {
        (Some(requested), _) if requested > state.revision => Err(too_new(requested, state.revision)),
        (Some(requested), "Exact") => Ok(Start::at(requested)),
        (Some(requested), _) if options.stale > 0 => {
            let floor = state.tables.get(&target.resource.table).map_or(0, |t| t.floor);
            Ok(Start::at(state.revision.saturating_sub(options.stale).max(requested).max(floor)))
        }
        _ => Ok(Start::at(state.revision)),
    }
}

/// Parses a resource version; `None` if it is empty.
pub(crate) fn parse_version(text: &str) -> Result<Option<u64>, ApiError> {
    if text.is_empty() {
        return Ok(None);
    }
    text.parse()
        .map(Some)
        .map_err(|_| ApiError::bad_request(format!("invalid resource version: {}", parse_error(text))))
}

/// Like [`parse_version`], for watches and gets, where kube-apiserver returns 500 for an invalid version.
pub(crate) fn watch_version(text: &str) -> Result<Option<u64>, ApiError> {
    parse_version(text).map_err(|_| ApiError::new(500, "", parse_error(text)))
}

fn parse_error(text: &str) -> String {
    format!(
        "resourceVersion: Invalid value: \"{text}\": strconv.ParseUint: parsing \"{text}\": invalid syntax"
    )
}

/// The error for a resource version from the future.
pub(crate) fn too_new(requested: u64, current: u64) -> ApiError {
    let message = format!("Timeout: Too large resource version: {requested}, current: {current}");
    ApiError::new(504, "Timeout", message)
        .cause("ResourceVersionTooLarge", "", "Too large resource version")
        .retry_after(1)
}

fn too_old(options: &ListOptions) -> ApiError {
    if options.continues.is_empty() {
        ApiError::expired("The resourceVersion for the provided list is too old.")
    } else {
        ApiError::expired(
            "The provided continue parameter is too old to display a consistent list result. You can start a new list \
             without the continue parameter.",
        )
    }
}

/// The objects before the changes in `undo`, ordered by key. Some objects that do not match the filter may be missing.
fn objects_before<'a>(
    table: &'a Table,
    filter: &'a Filter,
    after: Option<&'a Key>,
    undo: &'a BTreeMap<Key, Option<Arc<Object>>>,
) -> impl Iterator<Item = &'a Arc<Object>> {
    let unchanged = candidates(table, filter, after).filter(|o| !undo.contains_key(&o.key));
    let mut unchanged = unchanged.peekable();
    let mut old = undo.values().flatten().filter(move |o| after.is_none_or(|a| o.key > *a)).peekable();
    std::iter::from_fn(move || match (unchanged.peek(), old.peek()) {
        (Some(first), Some(second)) if second.key < first.key => old.next(),
        (Some(_), _) => unchanged.next(),
        (None, _) => old.next(),
    })
}

/// The objects that may match, from the most selective index.
fn candidates<'a>(
    table: &'a Table,
    filter: &'a Filter,
    after: Option<&'a Key>,
) -> Box<dyn Iterator<Item = &'a Arc<Object>> + 'a> {
    let follows = move |key: &&Key| after.is_none_or(|a| *key > a);
    if let Some(name) = filter.name()
        && !(filter.namespace.is_empty() && table.resource.namespaced)
    {
        let key = Key::new(&filter.namespace, name);
        return Box::new(table.get(&key).into_iter().filter(move |o| follows(&&o.key)));
    }
    let required = filter.required_values();
    let keys = required.filter_map(|(field, value)| table.lookup(field, value)).min_by_key(|keys| keys.len());
    match keys {
        Some(keys) => Box::new(keys.iter().filter(follows).filter_map(|key| table.get(key))),
        None => Box::new(table.range(&filter.namespace, after)),
    }
}
