//! The real sops with a new key of age.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};

pub struct Key {
    /// The private key, as Flux reads it from the entry `identity.agekey`.
    pub identity: String,
    pub recipient: String,
    sops: PathBuf,
}

impl Key {
    /// Returns `None` if a program is missing.
    pub fn new() -> Option<Self> {
        let (sops, keygen) = (test_bed::tool("sops")?, test_bed::tool("age-keygen")?);
        let identity = String::from_utf8(Command::new(keygen).output().unwrap().stdout).unwrap();
        let recipient = identity.lines().find_map(|it| it.strip_prefix("# public key: ")).unwrap().to_owned();
        Some(Self { identity, recipient, sops })
    }

    /// Encrypts the data of the Secrets in `yaml`.
    pub fn encrypt(&self, yaml: &str) -> String {
        self.encrypt_as("yaml", &["--encrypted-regex=^(data|stringData)$"], yaml)
    }

    /// Encrypts a `text` in a format of sops, with more `flags`.
    pub fn encrypt_as(&self, format: &str, flags: &[&str], text: &str) -> String {
        let mut command = Command::new(&self.sops);
        command.env_clear().args([
            "--encrypt",
            "--age",
            &self.recipient,
            "--input-type",
            format,
            "--output-type",
            format,
        ]);
        let mut child = command
            .args(flags)
            .arg("/dev/stdin")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        child.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
        let ran = child.wait_with_output().unwrap();
        assert!(ran.status.success(), "sops has failed");
        String::from_utf8(ran.stdout).unwrap()
    }
}
