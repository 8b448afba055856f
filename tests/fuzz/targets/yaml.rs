//! Parses, formats and merges arbitrary text as YAML.
#![no_main]

use krm::yaml::{parse, print, print_json};
use krm::{Package, Strategy, upgrade};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let Ok(documents) = parse(text) else { return };
    let printed = print(&documents);
    let again = parse(&printed);
    for document in &documents {
        let _ = print_json(&document.root);
    }
    assert!(again.is_ok(), "{again:?} in what was printed:\n{printed}");

    // Three versions of a file: the complete text, and the text without its first and last quarter.
    let at = |part: usize| (0..=text.len() * part / 4).rev().find(|at| text.is_char_boundary(*at)).unwrap();
    let [original, upstream, local] = [text, &text[at(1)..], &text[..at(3)]].map(|text| {
        let mut package = Package::new();
        package.insert("a.yaml", text).unwrap();
        package
    });
    let _ = upgrade(&original, &upstream, local, Strategy::ResourceMerge);
});
