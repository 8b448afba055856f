//! Seals a login for the agent of one Target, so that it can travel in a chart.
//!
//! The scheme is HPKE (RFC 9180) in its base mode, with X25519, HKDF-SHA256 and ChaCha20-Poly1305. It does not prove the sender:
//! the chart's signature does.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hpke::aead::ChaCha20Poly1305;
use hpke::kdf::HkdfSha256;
use hpke::kem::X25519HkdfSha256 as Suite;
use hpke::{Deserializable, Kem, OpModeR, OpModeS, Serializable as _};
use kube::config::Cluster;
use serde_json::{Value, json};
use solar_core::naming::object::ObjectName;

/// The longest sealed login, in bytes.
pub const MAX_SEALED: usize = 32 << 10;

const PUBLIC_PREFIX: &str = "x25519:";
const PRIVATE_PREFIX: &str = "x25519-private:";
const SEALED_PREFIX: &str = "v1:";

type EncappedKey = <Suite as Kem>::EncappedKey;

/// How an agent reaches the management cluster. It has no `Debug`, so that it cannot be logged.
pub struct Login {
    /// Only the server, its name for TLS and the CA are sealed. The proxy belongs to the agent's cluster.
    pub address: Cluster,
    /// The token of the agent's account.
    pub token: String,
}

/// Why a sealed login cannot be opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenError {
    /// It is no login of a known format.
    Malformed,
    /// It was changed, or sealed for another key or Target. The scheme cannot tell these apart.
    Foreign,
}

/// The key that opens the logins of one agent. It has no `Debug`, so that it cannot be logged.
pub struct PrivateKey(<Suite as Kem>::PrivateKey);

impl PrivateKey {
    /// Returns a new key, from the randomness of the operating system.
    pub fn generate() -> Self {
        Self(Suite::gen_keypair().0)
    }

    /// Parses the result of [`Self::expose`].
    pub fn parse(text: &str) -> Option<Self> {
        parse_key(PRIVATE_PREFIX, text).map(Self)
    }

    /// Returns the key as text, for the agent's Secret.
    pub fn expose(&self) -> String {
        encode(PRIVATE_PREFIX, &self.0.to_bytes())
    }

    /// Returns the public key as text.
    pub fn public(&self) -> String {
        encode(PUBLIC_PREFIX, &Suite::sk_to_pk(&self.0).to_bytes())
    }

    /// Opens a login that was sealed for this key and for `target`.
    pub fn open(&self, sealed: &str, target: &ObjectName) -> Result<Login, OpenError> {
        let bytes = decode(SEALED_PREFIX, sealed).ok_or(OpenError::Malformed)?;
        let (encapped, ciphertext) =
            bytes.split_at_checked(EncappedKey::size()).ok_or(OpenError::Malformed)?;
        let encapped = EncappedKey::from_bytes(encapped).map_err(|_| OpenError::Malformed)?;
        let opened = hpke::single_shot_open::<ChaCha20Poly1305, HkdfSha256, Suite>(
            &OpModeR::Base,
            &self.0,
            &encapped,
            context(target).as_bytes(),
            ciphertext,
            &[],
        );
        let plain = opened.map_err(|_| OpenError::Foreign)?;
        let fields: Value = serde_json::from_slice(&plain).map_err(|_| OpenError::Malformed)?;
        let text = |field: &str| fields[field].as_str().map(str::to_owned);
        // Nothing else is taken: other fields of a kubeconfig name files, or turn off the verification of the server.
        let address = Cluster {
            server: text("server"),
            tls_server_name: text("serverName"),
            certificate_authority_data: text("ca"),
            ..Cluster::default()
        };
        check(&address).map_err(|_| OpenError::Malformed)?;
        Ok(Login { address, token: text("token").ok_or(OpenError::Malformed)? })
    }
}

/// Fails if an agent could not verify the server at `address`. A login must not turn off the verification that an agent has.
pub fn check(address: &Cluster) -> Result<(), String> {
    if !address.server.as_deref().is_some_and(|it| it.starts_with("https://")) {
        return Err("agents only take an address with https: pass one with --server".to_owned());
    }
    if address.insecure_skip_tls_verify == Some(true) {
        return Err("your kubeconfig does not verify the management cluster, and agents must: pass its CA with --server-ca".to_owned());
    }
    Ok(())
}

/// Returns `login` as a text that only the agent of `target` can read. `agent_key` is its public key.
///
/// # Errors
/// If the key is not valid, the address fails [`check`], or the CA is too large.
pub fn seal(login: &Login, target: &ObjectName, agent_key: &str) -> Result<String, String> {
    let Login { address, token } = login;
    check(address)?;
    let invalid =
        || format!("the key of the agent of Target {target} is not valid: run `connect` for its cluster");
    let key = parse_key(PUBLIC_PREFIX, agent_key).ok_or_else(invalid)?;
    let fields = json!({
        "server": address.server,
        "serverName": address.tls_server_name,
        "ca": address.certificate_authority_data,
        "token": token,
    });
    let sealed = hpke::single_shot_seal::<ChaCha20Poly1305, HkdfSha256, Suite>(
        &OpModeS::Base,
        &key,
        context(target).as_bytes(),
        fields.to_string().as_bytes(),
        &[],
    );
    let (encapped, ciphertext) = sealed.map_err(|_| invalid())?;
    let text = encode(SEALED_PREFIX, &[&encapped.to_bytes()[..], &ciphertext[..]].concat());
    if text.len() > MAX_SEALED {
        return Err("the CA is too large for a chart: pass only the certificates of the management cluster's CA with --server-ca".to_owned());
    }
    Ok(text)
}

/// Binds a login to its purpose and its Target.
fn context(target: &ObjectName) -> String {
    format!("solar-controller agent login v1 {target}")
}

fn encode(prefix: &str, bytes: &[u8]) -> String {
    format!("{prefix}{}", STANDARD.encode(bytes))
}

fn decode(prefix: &str, text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text.strip_prefix(prefix)?).ok()
}

fn parse_key<K: Deserializable>(prefix: &str, text: &str) -> Option<K> {
    K::from_bytes(&decode(prefix, text)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(address: Value) -> Login {
        Login { address: serde_json::from_value(address).unwrap(), token: "the-token".to_owned() }
    }

    fn target(name: &str) -> ObjectName {
        ObjectName::new("fleet", name)
    }

    #[test]
    fn a_stored_key_opens_the_token_the_address_and_the_ca_but_no_proxy() {
        let key = PrivateKey::generate();
        let kept = json!({ "server": "https://hub", "certificate-authority-data": "Q0E=", "tls-server-name": "inner" });
        let mut address = kept.clone();
        address["proxy-url"] = "http://proxy".into();
        let sealed = seal(&login(address), &target("a"), &key.public()).unwrap();
        let opened = PrivateKey::parse(&key.expose()).unwrap().open(&sealed, &target("a")).unwrap();
        assert_eq!((json!(opened.address), &*opened.token), (kept, "the-token"));
        assert!(!String::from_utf8_lossy(&decode(SEALED_PREFIX, &sealed).unwrap()).contains("the-token"));
    }

    #[test]
    fn a_damaged_or_foreign_login_does_not_open() {
        use OpenError::{Foreign, Malformed};
        let (key, login) = (PrivateKey::generate(), login(json!({ "server": "https://hub" })));
        let sealed = seal(&login, &target("a"), &key.public()).unwrap();
        let mut flipped = decode(SEALED_PREFIX, &sealed).unwrap();
        flipped[40] ^= 1;
        for (case, text, expected) in [
            ("another key", seal(&login, &target("a"), &PrivateKey::generate().public()).unwrap(), Foreign),
            ("another Target", seal(&login, &target("b"), &key.public()).unwrap(), Foreign),
            ("one bit", encode(SEALED_PREFIX, &flipped), Foreign),
            ("cut off", sealed[..63].to_owned(), Foreign),
            ("too short", sealed[..11].to_owned(), Malformed),
            ("a later format", sealed.replacen("v1", "v2", 1), Malformed),
            ("no base64", "v1:ü".to_owned(), Malformed),
            ("empty", String::new(), Malformed),
        ] {
            assert_eq!(key.open(&text, &target("a")).err(), Some(expected), "{case}");
        }
    }

    #[test]
    fn only_a_verified_address_is_sealed_and_only_for_a_public_key() {
        let (key, hub) = (PrivateKey::generate(), "https://hub");
        for (address, agent_key, expected) in [
            (json!({ "server": "http://hub" }), key.public(), "with https"),
            (json!({ "server": hub, "insecure-skip-tls-verify": true }), key.public(), "does not verify"),
            (
                json!({ "server": hub, "certificate-authority-data": "A".repeat(MAX_SEALED) }),
                key.public(),
                "too large",
            ),
            (json!({ "server": hub }), key.expose(), "is not valid"),
            (json!({ "server": hub }), "x25519:AAAA".to_owned(), "is not valid"),
            (json!({ "server": hub }), encode(PUBLIC_PREFIX, &[0; 32]), "is not valid"),
        ] {
            let refused = seal(&login(address), &target("a"), &agent_key).unwrap_err();
            assert!(refused.contains(expected), "{expected}: {refused}");
        }
    }
}
