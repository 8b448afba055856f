//! The keys of a Target, their certificates, and signatures in the format of Notation. Equal inputs give equal bytes.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use hkdf::Hkdf;
use p256::ecdsa::signature::Signer as _;
use p256::ecdsa::{Signature, SigningKey};
use p256::elliptic_curve::zeroize::Zeroizing;
use serde_json::{Value, json};
use sha2::Sha256;

use crate::certificate;

/// The content of `trustpolicy.json`: Flux accepts the certificates beside it, and nothing else.
pub const TRUST_POLICY: &str = concat!(
    r#"{"version":"1.0","trustPolicies":[{"name":"bootstrap","registryScopes":["*"],"#,
    r#""signatureVerification":{"level":"strict"},"trustStores":["ca:bootstrap"],"trustedIdentities":["*"]}]}"#
);

/// The protected header of all signatures. The time is constant, so that signing again changes nothing.
const HEADER: &str = concat!(
    r#"{"alg":"ES256","crit":["io.cncf.notary.signingScheme"],"cty":"application/vnd.cncf.notary.payload.v1+json","#,
    r#""io.cncf.notary.signingScheme":"notary.x509","io.cncf.notary.signingTime":"2000-01-01T00:00:00Z"}"#
);

/// Separates these keys from others that are derived from the same bytes. Clusters trust the result, so it never changes.
const SALT: &[u8] = b"solar.opendefense.cloud/bootstrap-signing/v1";

/// Flux tries three signatures at most, and a rotation needs one more than there are entries.
const MAX_ENTRIES: usize = 2;
const MIN_BYTES: usize = 32;
/// The longest key of a Secret, without `.crt`.
const MAX_NAME: usize = 249;

/// Why the entries of a Secret cannot sign. It never contains their values.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidKeys {
    /// There are none, or too many.
    #[error("it has {0} entries, but needs one or two")]
    Count(usize),
    /// This entry is too short.
    #[error("its entry {0} has fewer than {MIN_BYTES} bytes")]
    Short(String),
    /// The name of an entry leaves no room for the suffix of its certificate.
    #[error("the name of an entry has more than {MAX_NAME} characters")]
    LongName,
}

/// The keys of one Target. `Debug` only shows their names.
pub struct TargetKeys(Vec<Key>);

struct Key {
    entry: String,
    private: SigningKey,
    /// In DER.
    certificate: Vec<u8>,
}

/// One signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Envelope {
    /// The signature with its payload and its certificate, as a JWS in JSON.
    pub jws: Vec<u8>,
    /// The certificate in DER.
    pub certificate: Vec<u8>,
}

impl TargetKeys {
    /// Derives a key for the Target `namespace/name` from each entry of a signing Secret.
    pub fn derive<'a>(
        entries: impl IntoIterator<Item = (&'a str, &'a [u8])>,
        namespace: &str,
        name: &str,
    ) -> Result<Self, InvalidKeys> {
        let entries: BTreeMap<_, _> = entries.into_iter().collect();
        if !(1..=MAX_ENTRIES).contains(&entries.len()) {
            return Err(InvalidKeys::Count(entries.len()));
        }
        let keys = entries.into_iter().map(|(entry, bytes)| {
            if entry.len() > MAX_NAME {
                return Err(InvalidKeys::LongName);
            }
            if bytes.len() < MIN_BYTES {
                return Err(InvalidKeys::Short(entry.to_owned()));
            }
            let private = private_key(bytes, &format!("{namespace}/{name}"));
            Ok(Key { entry: entry.to_owned(), certificate: certificate::self_signed(&private), private })
        });
        keys.collect::<Result<_, _>>().map(Self)
    }

    /// Returns the certificates in PEM, each under the name of its entry with `.crt`.
    pub fn certificates(&self) -> BTreeMap<String, String> {
        self.0.iter().map(|key| (format!("{}.crt", key.entry), certificate::pem(&key.certificate))).collect()
    }

    /// Signs the manifest with this media type, digest and size in bytes, once with each key.
    pub fn sign(&self, media_type: &str, digest: &str, size: usize) -> Vec<Envelope> {
        let media_type = Value::from(media_type);
        let digest = Value::from(digest);
        let payload =
            format!(r#"{{"targetArtifact":{{"digest":{digest},"mediaType":{media_type},"size":{size}}}}}"#);
        let (protected, payload) = (URL_SAFE_NO_PAD.encode(HEADER), URL_SAFE_NO_PAD.encode(payload));
        let envelope = |key: &Key| {
            let signature: Signature = key.private.sign(format!("{protected}.{payload}").as_bytes());
            let jws = json!({
                "header": { "x5c": [STANDARD.encode(&key.certificate)] },
                "payload": payload,
                "protected": protected,
                "signature": URL_SAFE_NO_PAD.encode(signature.to_bytes()),
            });
            Envelope { jws: jws.to_string().into_bytes(), certificate: key.certificate.clone() }
        };
        self.0.iter().map(envelope).collect()
    }
}

impl std::fmt::Debug for TargetKeys {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_list().entries(self.0.iter().map(|key| &key.entry)).finish()
    }
}

fn private_key(entry: &[u8], target: &str) -> SigningKey {
    let hkdf = Hkdf::<Sha256>::new(Some(SALT), entry);
    // One in four billion results is not below the order of the curve.
    let candidate = |attempt: u8| {
        let mut bytes = Zeroizing::new([0; 32]);
        hkdf.expand_multi_info(&[target.as_bytes(), &[attempt]], &mut *bytes).ok()?;
        SigningKey::from_slice(&*bytes).ok()
    };
    (0..=u8::MAX).find_map(candidate).expect("256 hashes in a row are never above the order of the curve")
}
