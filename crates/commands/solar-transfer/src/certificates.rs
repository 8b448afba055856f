//! Whether the certificates of a Target fit the signing Secret of its Registry.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use solar_api::{Registry, Target};
use solar_core::naming::object::ObjectName;
use solar_render::TargetKeys;

/// Returns a warning if the signing Secret of `registry` has changed since the Target `name` got its certificates.
///
/// Returns `None` if the Secret cannot be read, because few users may read it.
pub async fn stale_certificates(
    client: &Client,
    registry: &Registry,
    name: &ObjectName,
    target: &Target,
) -> Option<String> {
    let secret_name = &registry.spec.signing_secret_ref.as_ref()?.name;
    let namespace = registry.metadata.namespace.as_deref()?;
    let certificates = &target.status.as_ref()?.certificates;
    let secret = Api::<Secret>::namespaced(client.clone(), namespace).get(secret_name).await.ok()?;
    are_stale(certificates, &secret, name).then(|| {
        format!(
            "Target {name} still has the keys from before the last change of Secret {namespace}/{secret_name}. \
             Run this again when its status.certificates has changed, which takes up to a minute unless it is suspended"
        )
    })
}

/// Returns whether `secret` gives the Target `name` other `certificates`. The Target itself reports an invalid Secret.
fn are_stale(certificates: &BTreeMap<String, String>, secret: &Secret, name: &ObjectName) -> bool {
    let entries = secret.data.iter().flatten().map(|(entry, value)| (entry.as_str(), value.0.as_slice()));
    let keys = TargetKeys::derive(entries, &name.namespace, &name.name);
    !certificates.is_empty() && keys.is_ok_and(|keys| keys.certificates() != *certificates)
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;

    use super::*;

    #[test]
    fn certificates_are_stale_after_any_valid_change_of_the_secret() {
        let name = ObjectName::new("fleet", "a");
        let keys = TargetKeys::derive([("first", [1_u8; 32].as_slice())], "fleet", "a").unwrap();
        for (entries, expected) in [
            (vec![("first", 1_u8)], false),
            (vec![("first", 2)], true),
            (vec![("first", 1), ("second", 2)], true),
            (vec![], false),
        ] {
            let data = entries.iter().map(|&(entry, byte)| (entry.to_owned(), ByteString(vec![byte; 32])));
            let secret = Secret { data: Some(data.collect()), ..Secret::default() };
            assert_eq!(are_stale(&keys.certificates(), &secret, &name), expected, "{entries:?}");
            assert!(!are_stale(&BTreeMap::new(), &secret, &name));
        }
    }
}
