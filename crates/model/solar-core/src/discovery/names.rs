//! The names of discovered objects. Each has SolAr's name, and a second one with a hash for when that is taken.

use crate::naming::hash::hash8;

/// Returns `text` as a DNS label of at most `limit` characters.
pub fn sanitize(text: &str, limit: usize) -> String {
    let text = text.to_lowercase();
    let words: Vec<_> =
        text.split(|it: char| !it.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let name = words.join("-");
    name[..name.len().min(limit)].trim_end_matches('-').to_owned()
}

/// Returns the names for the Component of `name`, whose descriptors are at `address`.
pub fn component(name: &str, address: &str) -> [String; 2] {
    [solar_api::component_object_name(name), format!("{}-{}", sanitize(name, 54), hash8(address))]
}

/// Returns the names for a ComponentVersion of the component `name`. `component` is the name of its object.
pub fn version(name: &str, version: &str, component: &str) -> [String; 2] {
    let hash = hash8(&format!("{component} {version}"));
    [
        sanitize(&format!("{name}-{version}"), 63),
        format!("{}-{}-{hash}", sanitize(name, 32), sanitize(version, 21)),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_name_is_solars_and_the_second_tells_collisions_apart() {
        assert_eq!(component("opendefense.cloud/OCM_demo", "a")[0], "opendefense-cloud-ocm-demo");
        assert_eq!(
            version("opendefense.cloud/ocm-demo", "v26.4.2", "c")[0],
            "opendefense-cloud-ocm-demo-v26-4-2"
        );
        let long = "a".repeat(70);
        assert_eq!(component(&long, "a")[0], format!("{}-5904740b", &long[..57]));
        assert_ne!(component("a/b", "one")[1], component("a/b", "two")[1]);
        let [one, two] = ["1.0.0+a", "1.0.0-a"].map(|it| version(&long, it, "c"));
        assert!(one[0] == two[0] && one[1] != two[1] && one[1].len() <= 63, "{one:?} {two:?}");
    }
}
