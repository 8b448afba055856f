//! The certificate of a port with TLS. It is read again when its files change.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use net_settings::pem::{self, InvalidPem};
use rustls::ServerConfig;
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::time::Instant;
use tokio_rustls::TlsAcceptor;

/// The shortest time between two reads of the files.
const READ_INTERVAL: Duration = Duration::from_secs(10);

/// The files of a certificate and its private key.
#[derive(Clone, Debug)]
pub struct CertificateFiles {
    /// The certificate, followed by its chain.
    pub certificate: PathBuf,
    /// The private key.
    pub key: PathBuf,
}

impl CertificateFiles {
    fn read(&self) -> Result<Pem, String> {
        let read = |path: &Path| {
            std::fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
        };
        Ok([read(&self.certificate)?, read(&self.key)?])
    }

    fn acceptor(&self, [certificate, key]: &Pem) -> Result<TlsAcceptor, String> {
        let content = |path: &Path, expected: &str| {
            format!("{} does not contain {expected} in PEM format", path.display())
        };
        let invalid = |path: &Path, expected: &str, problem: InvalidPem| match problem {
            InvalidPem::Missing => content(path, expected),
            _ => format!("{} cannot be used: {problem}", path.display()),
        };
        let certificate =
            pem::certificates(certificate).map_err(|it| invalid(&self.certificate, "a certificate", it))?;
        let key = pem::private_key(key).map_err(|it| invalid(&self.key, "a private key", it))?;
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(certificate.as_bytes()).collect();
        let chain = chain.map_err(|_| content(&self.certificate, "a certificate"))?;
        let key =
            PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(|_| content(&self.key, "a private key"))?;
        let builder = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()));
        let config = builder
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
            .map_err(|error| {
                let (certificate, key) = (self.certificate.display(), self.key.display());
                format!("{certificate} and {key} cannot be used together: {error}")
            })?;
        Ok(TlsAcceptor::from(Arc::new(config)))
    }
}

/// The content of the files.
type Pem = [Vec<u8>; 2];

/// A certificate that follows its files.
pub struct Certificate {
    files: CertificateFiles,
    current: Mutex<Current>,
}

struct Current {
    pem: Pem,
    acceptor: TlsAcceptor,
    read: Instant,
    /// The last problem with the files. It is logged once.
    problem: Option<String>,
}

impl Certificate {
    /// Reads the files.
    ///
    /// # Errors
    /// Names the file that cannot be used.
    pub fn load(files: CertificateFiles) -> Result<Self, String> {
        let pem = files.read()?;
        let acceptor = files.acceptor(&pem)?;
        let current = Current { pem, acceptor, read: Instant::now(), problem: None };
        Ok(Self { files, current: Mutex::new(current) })
    }

    /// Returns the acceptor for a new connection. Reads the files if the last time was more than 10 s ago. While they
    /// are not valid, the previous certificate stays in use.
    pub fn acceptor(&self) -> TlsAcceptor {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        if current.read.elapsed() >= READ_INTERVAL {
            current.read = Instant::now();
            let problem = self.update(&mut current).err();
            if let Some(problem) = &problem
                && current.problem.as_ref() != Some(problem)
            {
                tracing::warn!(%problem, "the previous certificate stays in use");
            }
            current.problem = problem;
        }
        current.acceptor.clone()
    }

    fn update(&self, current: &mut Current) -> Result<(), String> {
        let pem = self.files.read()?;
        if pem != current.pem {
            current.acceptor = self.files.acceptor(&pem)?;
            current.pem = pem;
            tracing::info!(file = %self.files.certificate.display(), "a new certificate is in use");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertifiedKey, generate_simple_self_signed};
    use rustls::pki_types::ServerName;
    use rustls::{ClientConfig, RootCertStore};
    use tokio_rustls::TlsConnector;

    use super::*;

    /// Writes a new certificate and key, and returns the certificate.
    fn write(files: &CertificateFiles) -> CertificateDer<'static> {
        let CertifiedKey { cert, signing_key } =
            generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        std::fs::write(&files.certificate, cert.pem()).unwrap();
        std::fs::write(&files.key, signing_key.serialize_pem()).unwrap();
        cert.der().clone()
    }

    fn files(folder: &Path) -> CertificateFiles {
        CertificateFiles { certificate: folder.join("tls.crt"), key: folder.join("tls.key") }
    }

    /// Whether a client that only trusts `trusted` can connect.
    async fn accepts(certificate: &Certificate, trusted: &CertificateDer<'static>) -> bool {
        let mut roots = RootCertStore::empty();
        roots.add(trusted.clone()).unwrap();
        let builder = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
        let config = builder.with_safe_default_protocol_versions().unwrap();
        let config = config.with_root_certificates(roots).with_no_client_auth();
        let (client, server) = tokio::io::duplex(4_096);
        let connector = TlsConnector::from(Arc::new(config));
        let name = ServerName::try_from("localhost").unwrap();
        let (connected, _) =
            tokio::join!(connector.connect(name, client), certificate.acceptor().accept(server));
        connected.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_certificate_is_used_within_ten_seconds() {
        let folder = tempfile::tempdir().unwrap();
        let files = files(folder.path());
        let first = write(&files);
        let certificate = Certificate::load(files.clone()).unwrap();
        assert!(accepts(&certificate, &first).await);
        let second = write(&files);
        assert!(!accepts(&certificate, &second).await);
        tokio::time::advance(READ_INTERVAL).await;
        assert!(accepts(&certificate, &second).await);
        assert!(!accepts(&certificate, &first).await);
    }

    #[tokio::test(start_paused = true)]
    async fn the_previous_certificate_stays_in_use_while_the_files_are_not_valid() {
        let folder = tempfile::tempdir().unwrap();
        let files = files(folder.path());
        let first = write(&files);
        let certificate = Certificate::load(files.clone()).unwrap();
        let key = std::fs::read(&files.key).unwrap();
        let second = write(&files);
        // The second certificate with the first key, as in the middle of a change.
        let new_key = std::fs::read(&files.key).unwrap();
        std::fs::write(&files.key, key).unwrap();
        tokio::time::advance(READ_INTERVAL).await;
        assert!(accepts(&certificate, &first).await);
        std::fs::write(&files.key, new_key).unwrap();
        tokio::time::advance(READ_INTERVAL).await;
        assert!(accepts(&certificate, &second).await);
    }

    #[tokio::test]
    async fn an_unusable_file_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let files = files(folder.path());
        let problem = || Certificate::load(files.clone()).err().unwrap();
        assert!(problem().contains("cannot read") && problem().contains("tls.crt"), "{}", problem());
        write(&files);
        std::fs::write(&files.key, "secret").unwrap();
        assert!(problem().ends_with("tls.key does not contain a private key in PEM format"), "{}", problem());
        std::fs::write(&files.certificate, "").unwrap();
        assert!(problem().ends_with("tls.crt does not contain a certificate in PEM format"), "{}", problem());
    }

    #[tokio::test]
    async fn files_with_a_byte_order_mark_are_used() {
        let folder = tempfile::tempdir().unwrap();
        let files = files(folder.path());
        let trusted = write(&files);
        for file in [&files.certificate, &files.key] {
            std::fs::write(file, format!("\u{feff}{}", std::fs::read_to_string(file).unwrap())).unwrap();
        }
        assert!(accepts(&Certificate::load(files).unwrap(), &trusted).await);
    }
}
