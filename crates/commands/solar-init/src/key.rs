//! Decides where the signing key comes from. No type here has `Debug`, because they hold keys.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use solar_render::TargetKeys;

/// The name of the entry in a new Secret. The clusters' keys only depend on its value.
const ENTRY: &str = "first";

/// The entries of a signing Secret.
pub(crate) type Entries = BTreeMap<String, Vec<u8>>;

/// Where the key comes from.
pub(crate) enum Source {
    /// The Secret has it.
    Stored(Entries),
    /// The user has saved it.
    Restored(Entries),
    /// No cluster can trust a key yet.
    New,
}

/// Decides about the Secret `name`. `is_in_use` says that a Registry in the checkout or on the cluster names it.
pub(crate) fn decide(
    name: &str,
    stored: Option<Entries>,
    saved: Option<Vec<u8>>,
    is_in_use: bool,
) -> Result<Source, String> {
    let check = |entries: &Entries| {
        TargetKeys::derive(entries.iter().map(|(entry, key)| (entry.as_str(), key.as_slice())), "any", "any")
    };
    match (stored, saved) {
        (Some(entries), Some(saved)) if !entries.values().any(|it| *it == saved) => Err(format!(
            "Secret {name} has another key than --signing-key, and `init` replaces no key: leave out that flag, or delete the \
             Secret if no cluster trusts its key"
        )),
        (Some(entries), _) => match check(&entries) {
            Ok(_) => Ok(Source::Stored(entries)),
            Err(why) => Err(format!("Secret {name} cannot sign, because {why}: correct or delete it")),
        },
        (None, Some(saved)) => {
            let entries = Entries::from([(ENTRY.to_owned(), saved)]);
            check(&entries).map_err(
                |_| "the file of --signing-key is too short for a key: name the file that `init` has saved",
            )?;
            Ok(Source::Restored(entries))
        }
        (None, None) if is_in_use => Err(format!(
            "the fleet's Registry signs charts, but Secret {name} is missing. The clusters would refuse every chart of a new key, so \
             restore the saved one with --signing-key FILE. If it is lost, see `solar-controller docs init#restore-the-signing-key`"
        )),
        (None, None) => Ok(Source::New),
    }
}

/// Returns a random key, as text that a password manager can keep.
pub(crate) fn generate() -> Result<Entries, String> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|error| format!("cannot create a signing key: {error}"))?;
    let text = bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    });
    Ok(Entries::from([(ENTRY.to_owned(), text.into_bytes())]))
}

/// Returns whether `saved` looks like a generated key to which an editor has added a line break or a byte order mark.
pub(crate) fn looks_edited(saved: &[u8]) -> bool {
    let core = saved.strip_prefix("\u{feff}".as_bytes()).unwrap_or(saved).trim_ascii();
    core.len() == 64 && core.len() < saved.len() && core.iter().all(u8::is_ascii_hexdigit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_only_generated_if_no_cluster_can_trust_another() {
        let (a, b, line) = ("a".repeat(64), "b".repeat(64), "a".repeat(64) + "\n");
        for (stored, saved, is_in_use, expected) in [
            (None, None, false, "new".to_owned()),
            (None, None, true, "--signing-key FILE".to_owned()),
            (None, Some(line.as_str()), true, format!("restored {line}.")),
            (None, Some("short"), false, "too short".to_owned()),
            (Some(a.as_str()), None, false, format!("stored {a}.")),
            (Some(&a), Some(&a), true, format!("stored {a}.")),
            (Some(&a), Some(&b), true, "replaces no key".to_owned()),
            (Some("short"), None, true, "cannot sign".to_owned()),
        ] {
            let entries = stored.map(|it| Entries::from([(ENTRY.to_owned(), it.into())]));
            let said = match decide("fleet/signing", entries, saved.map(Vec::from), is_in_use) {
                Ok(Source::New) => "new".to_owned(),
                Ok(Source::Stored(it)) => format!("stored {}.", String::from_utf8_lossy(&it[ENTRY])),
                Ok(Source::Restored(it)) => format!("restored {}.", String::from_utf8_lossy(&it[ENTRY])),
                Err(why) => why,
            };
            assert!(said.contains(&expected), "{expected}: {said}");
        }
    }

    #[test]
    fn generated_keys_differ_and_an_editors_additions_are_noticed() {
        let key = String::from_utf8(generate().unwrap().remove(ENTRY).unwrap()).unwrap();
        assert_ne!(key.as_bytes(), generate().unwrap()[ENTRY]);
        for (start, end, expected) in
            [("", "", false), ("", "\n", true), ("\u{feff}", "\r\n", true), ("", "x\n", false)]
        {
            assert_eq!(looks_edited(format!("{start}{key}{end}").as_bytes()), expected, "{start:?} {end:?}");
        }
    }
}
