//! Parses the objects of lists and watches one by one.

use std::borrow::Cow;
use std::marker::PhantomData;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{OwnerReference, Time};
use kube::Resource;
use kube::api::ObjectMeta;
use kube::core::{ApiResource, DynamicResourceScope, NamespaceResourceScope};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use solar_api::names::TRACE_PARENT_ANNOTATION;
use solar_core::naming::object::{Meta, ObjectName};
use solar_core::store::unreadable::Unreadable;

use crate::error::{ApiError, Problem, nests_too_deeply};
use crate::namespaced::{Namespaced, kind_name};

/// The error for an object that exceeds the nesting limit of this program. The API server accepts ten thousand levels.
const TOO_DEEP: &str = "its values or userdata nest deeper than 127 levels";

/// An object `K` in a list or watch: its cached form `R`, or why it cannot be parsed. One invalid
/// object must not hide the other objects of a list, or stop the watch of its kind.
///
/// The object itself is dropped once it is parsed, because a page of a list has hundreds.
#[derive(Clone, Debug)]
pub struct Seen<K, R> {
    /// Namespace, name, uid, version and owners, and the annotation with a trace.
    pub meta: ObjectMeta,
    /// The cached form, or what is known without it.
    pub cached: Result<R, Box<Unreadable>>,
    of: PhantomData<fn(K) -> R>,
}

impl<K, R> Seen<K, R> {
    /// The object's name.
    pub fn name(&self) -> ObjectName {
        let text = |field: &Option<String>| field.clone().unwrap_or_default();
        ObjectName::new(text(&self.meta.namespace), text(&self.meta.name))
    }

    /// The object's version.
    pub fn version(&self) -> &str {
        self.meta.resource_version.as_deref().unwrap_or_default()
    }
}

/// A whole object that is cached as it is.
#[derive(Clone, Debug)]
pub struct Whole<K>(pub K);

impl<K: Namespaced> Seen<K, Whole<K>> {
    /// Returns the object, or an error if it cannot be parsed.
    pub fn whole(self) -> Result<K, ApiError> {
        let name = self.name();
        self.cached.map(|Whole(object)| object).map_err(|unreadable| {
            let problem = Problem::Unreadable(unreadable.cause);
            ApiError { verb: "list", kind: kind_name::<K>(), name: name.to_string(), problem }
        })
    }
}

impl<K: Clone> From<&K> for Whole<K> {
    fn from(object: &K) -> Self {
        Self(object.clone())
    }
}

/// The fields that can be parsed even if the rest of an object is invalid. `managedFields` are left out, because they
/// mirror the structure of the object and nest as deeply.
#[derive(Deserialize)]
struct Outline<'a> {
    #[serde(default)]
    metadata: MetaOutline,
    #[serde(borrow)]
    status: Option<&'a RawValue>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct MetaOutline {
    namespace: Option<String>,
    name: Option<String>,
    uid: Option<String>,
    resource_version: Option<String>,
    generation: Option<i64>,
    deletion_timestamp: Option<Time>,
    finalizers: Option<Vec<String>>,
    owner_references: Option<Vec<OwnerReference>>,
}

impl From<MetaOutline> for ObjectMeta {
    fn from(outline: MetaOutline) -> Self {
        Self {
            namespace: outline.namespace,
            name: outline.name,
            uid: outline.uid,
            resource_version: outline.resource_version,
            generation: outline.generation,
            deletion_timestamp: outline.deletion_timestamp,
            finalizers: outline.finalizers,
            owner_references: outline.owner_references,
            ..Self::default()
        }
    }
}

impl<'de, K, R> Deserialize<'de> for Seen<K, R>
where
    K: Namespaced,
    R: for<'a> From<&'a K>,
{
    /// Works only for JSON text. In a watch event, the type must come before the object, as kube-apiserver writes it.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = Box::<RawValue>::deserialize(deserializer)?;
        let (meta, cached) = match read::<K>(text.get()) {
            Ok(mut object) => {
                let cached = R::from(&object);
                (std::mem::take(object.meta_mut()), Ok(cached))
            }
            Err(cause) => {
                let raw = Raw::new(text).map_err(D::Error::custom)?;
                let unreadable = Box::new(raw.unreadable(cause));
                (raw.meta, Err(unreadable))
            }
        };
        let ObjectMeta { namespace, name, uid, resource_version, owner_references, mut annotations, .. } =
            meta;
        if let Some(annotations) = &mut annotations {
            annotations.retain(|name, _| name == TRACE_PARENT_ANNOTATION);
        }
        let meta = ObjectMeta {
            namespace,
            name,
            uid,
            resource_version,
            owner_references,
            annotations,
            ..ObjectMeta::default()
        };
        Ok(Self { meta, cached, of: PhantomData })
    }
}

/// An object of any kind as JSON text, with the metadata that identifies it.
#[derive(Clone, Debug)]
pub struct Raw {
    pub(crate) meta: ObjectMeta,
    text: Box<RawValue>,
}

impl Raw {
    fn new(text: Box<RawValue>) -> serde_json::Result<Self> {
        let outline: Outline<'_> = serde_json::from_str(text.get())?;
        Ok(Self { meta: outline.metadata.into(), text })
    }

    /// Reads the metadata of an object.
    pub fn from_json(text: &str) -> serde_json::Result<Self> {
        serde_json::from_str(text)
    }

    /// Returns the object's name.
    pub fn name(&self) -> ObjectName {
        Meta::of(&self.meta).name
    }

    /// Returns the whole object.
    pub fn json(&self) -> &str {
        self.text.get()
    }

    /// Parses the object as a `K`.
    pub fn parse<K: Namespaced>(&self) -> Result<K, Box<Unreadable>> {
        read(self.json()).map_err(|cause| Box::new(self.unreadable(cause)))
    }

    fn unreadable(&self, cause: String) -> Unreadable {
        let status = serde_json::from_str::<Outline<'_>>(self.json()).ok().and_then(|outline| outline.status);
        let status = status.and_then(|status| serde_json::from_str(status.get()).ok());
        Unreadable { meta: Meta::of(&self.meta), cause, status: status.unwrap_or_default() }
    }
}

impl<'de> Deserialize<'de> for Raw {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::new(Box::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

impl Resource for Raw {
    type DynamicType = ApiResource;
    type Scope = DynamicResourceScope;

    fn kind(of: &ApiResource) -> Cow<'_, str> {
        Cow::Borrowed(&of.kind)
    }

    fn group(of: &ApiResource) -> Cow<'_, str> {
        Cow::Borrowed(&of.group)
    }

    fn version(of: &ApiResource) -> Cow<'_, str> {
        Cow::Borrowed(&of.version)
    }

    fn plural(of: &ApiResource) -> Cow<'_, str> {
        Cow::Borrowed(&of.plural)
    }

    fn meta(&self) -> &ObjectMeta {
        &self.meta
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.meta
    }
}

/// Parses an object, or returns what is wrong with it.
fn read<K: Namespaced>(text: &str) -> Result<K, String> {
    // Tracking the path takes time, so only a second attempt does it.
    serde_json::from_str(text).or_else(|_| {
        serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(text)).map_err(describe)
    })
}

fn describe(error: serde_path_to_error::Error<serde_json::Error>) -> String {
    let (path, error) = (error.path(), error.inner());
    if nests_too_deeply(error) {
        return TOO_DEEP.to_owned();
    }
    // Users never see the text, and the position changes with each write of the status.
    let problem =
        error.to_string().replace(&format!(" at line {} column {}", error.line(), error.column()), "");
    if path.iter().next().is_some() { format!("{path}: {problem}") } else { problem }
}

impl<K: Namespaced, R> Resource for Seen<K, R> {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind((): &()) -> Cow<'_, str> {
        K::kind(&())
    }

    fn group((): &()) -> Cow<'_, str> {
        K::group(&())
    }

    fn version((): &()) -> Cow<'_, str> {
        K::version(&())
    }

    fn plural((): &()) -> Cow<'_, str> {
        K::plural(&())
    }

    fn meta(&self) -> &ObjectMeta {
        &self.meta
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.meta
    }
}

#[cfg(test)]
mod tests {
    use kube::api::ObjectList;
    use serde_json::json;
    use solar_api::Release;

    use super::*;

    fn release(name: &str, spec: &str) -> String {
        format!(
            r#"{{"apiVersion":"solar.opendefense.cloud/v1alpha1","kind":"Release","metadata":{{"name":"{name}",
            "namespace":"fleet","uid":"u","resourceVersion":"7","managedFields":[{{"fieldsV1":{spec}}}],
            "ownerReferences":[{{"apiVersion":"v1","kind":"K","name":"o","uid":"owner"}}]}},"spec":{spec}}}"#
        )
    }

    /// Returns an object with values nested to this depth.
    fn spec(depth: usize) -> String {
        let (open, close) = (r#"{"a":"#.repeat(depth), "}".repeat(depth));
        format!(r#"{{"componentVersionRef":{{"name":"web-1"}},"values":{open}1{close}}}"#)
    }

    #[test]
    fn an_unreadable_object_says_why_and_the_rest_of_the_list_is_read() {
        let wrong = json!({ "componentVersionRef": { "name": "x" }, "priority": "high" }).to_string();
        let (deep, good) = (spec(5_000), spec(3));
        let items =
            [release("good", &good), release("deep", &deep), release("wrong", &wrong), release("none", "1")];
        let list = format!(
            r#"{{"kind":"ReleaseList","apiVersion":"v1","metadata":{{}},"items":[{}]}}"#,
            items.join(",")
        );
        let list: ObjectList<Seen<Release, Whole<Release>>> = serde_json::from_str(&list).unwrap();
        let said: Vec<_> = list
            .items
            .iter()
            .map(|seen| {
                assert_eq!(seen.meta.owner_references.as_ref().unwrap()[0].uid, "owner");
                assert_eq!(seen.meta.resource_version.as_deref(), Some("7"));
                let name = seen.meta.name.as_deref().unwrap();
                (name, seen.cached.as_ref().err().map(|unreadable| &*unreadable.cause))
            })
            .collect();
        assert_eq!(said[0], ("good", None));
        assert_eq!(said[1], ("deep", Some(TOO_DEEP)));
        assert_eq!(said[2], ("wrong", Some("spec.priority: invalid type: string \"high\", expected i32")));
        assert!(
            matches!(said[3], ("none", Some(text)) if text.contains("expected struct ReleaseSpec")),
            "{:?}",
            said[3]
        );
    }
}
