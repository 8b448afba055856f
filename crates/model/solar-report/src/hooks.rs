//! Looks for install hooks in a packaged chart. Flux's status does not show them, and a template cannot read Helm's record.

use std::io::{self, BufRead as _, BufReader, Read};

use flate2::read::MultiGzDecoder;

/// The most that is unpacked of one archive. Helm has the same limit.
const MAX_UNPACKED: u64 = 100 << 20;
/// A longer line is read in parts, so that memory stays small.
const MAX_LINE: u64 = 64 << 10;
/// How deep packaged subcharts may nest.
const MAX_DEPTH: u8 = 4;

/// The hooks of a chart that an installation runs, and an upgrade does not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InstallHooks {
    before: bool,
    after: bool,
}

/// The value of the annotation for a chart whose installation can be repeated without harm.
pub(crate) const REPEATABLE: &str = "true";
/// A second installation deletes the object of each `pre-install` hook, which may be a volume or a password. So a person decides.
const NOT_REPEATABLE: &str = "and-pre-install";

impl InstallHooks {
    /// What a chart is taken to have if it cannot be read.
    pub const ALL: Self = Self { before: true, after: true };

    /// Returns those of a packaged chart and its subcharts.
    ///
    /// It reads the text, and renders nothing. So it also finds a hook that the values turn off.
    ///
    /// # Errors
    /// Fails if `tgz` is no complete archive, or exceeds a limit.
    pub fn of(mut tgz: &[u8]) -> io::Result<Self> {
        let mut hooks = Self::default();
        hooks.search(&mut tgz, 0)?;
        Ok(hooks)
    }

    /// Returns the value of [`POST_INSTALL_ANNOTATION`](crate::POST_INSTALL_ANNOTATION), if the workload needs it.
    pub fn annotation(self) -> Option<&'static str> {
        self.after.then_some(if self.before { NOT_REPEATABLE } else { REPEATABLE })
    }

    fn search(&mut self, tgz: &mut dyn Read, depth: u8) -> io::Result<()> {
        if depth > MAX_DEPTH {
            return Err(io::Error::other("its subcharts nest too deeply"));
        }
        for entry in tar::Archive::new(MultiGzDecoder::new(tgz).take(MAX_UNPACKED)).entries()? {
            let mut entry = entry?;
            let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
            match path.rsplit_once('.').map(|(_, extension)| extension) {
                Some("tgz") if path.contains("/charts/") => self.search(&mut entry, depth + 1)?,
                Some("md" | "txt" | "json") => {}
                _ => self.read(entry)?,
            }
        }
        Ok(())
    }

    fn read(&mut self, file: impl Read) -> io::Result<()> {
        let (mut file, mut line) = (BufReader::new(file), Vec::new());
        while file.by_ref().take(MAX_LINE).read_until(b'\n', &mut line)? > 0 {
            let code =
                String::from_utf8_lossy(&line).split('#').next().unwrap_or_default().to_ascii_lowercase();
            if code.contains("hook") {
                self.before |= code.contains("pre-install") && !code.contains("pre-upgrade");
                self.after |= code.contains("post-install") && !code.contains("post-upgrade");
            }
            line.clear();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    fn packed(path: &str, content: &[u8]) -> Vec<u8> {
        let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        archive.append_data(&mut header, path, content).unwrap();
        archive.into_inner().unwrap().finish().unwrap()
    }

    #[test]
    fn only_a_hook_that_an_upgrade_skips_counts() {
        for (path, text, expected) in [
            ("app/templates/job.yaml", "a: b\r\n  helm.sh/hook: post-install\r\n", Some(REPEATABLE)),
            (
                "app/templates/job.yaml",
                r#""helm.sh/hook": "pre-install, Post-Install""#,
                Some(NOT_REPEATABLE),
            ),
            ("app/templates/_job.tpl", r#"{{ dict "helm.sh/hook" "post-install" }}"#, Some(REPEATABLE)),
            (
                "app/values.yaml",
                "jobAnnotations: {helm.sh/hook: post-install} # or post-upgrade",
                Some(REPEATABLE),
            ),
            ("app/charts/db/templates/job.yaml", "helm.sh/hook: post-install", Some(REPEATABLE)),
            ("app/templates/job.yaml", "helm.sh/hook: post-install,post-upgrade", None),
            ("app/templates/job.yaml", "helm.sh/hook: pre-install", None),
            ("app/values.yaml", "# helm.sh/hook: post-install", None),
            ("app/README.md", "It has a post-install hook.", None),
        ] {
            assert_eq!(
                InstallHooks::of(&packed(path, text.as_bytes())).unwrap().annotation(),
                expected,
                "{text}"
            );
        }
    }

    #[test]
    fn a_packaged_subchart_is_read_and_a_broken_archive_is_an_error() {
        let inner = packed("db/templates/job.yaml", b"helm.sh/hook: post-install");
        assert!(InstallHooks::of(&packed("app/charts/db-1.0.0.tgz", &inner)).unwrap().after);
        assert!(InstallHooks::of(&inner[..30]).is_err());
        let deep = (0..=MAX_DEPTH).fold(inner, |chart, _| packed("app/charts/db.tgz", &chart));
        assert!(InstallHooks::of(&deep).is_err());
    }
}
