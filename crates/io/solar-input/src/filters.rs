//! Recognizes files that a filter of git should have replaced during the checkout.

/// A pointer of Git LFS has fewer bytes than this.
pub const MAX_POINTER: usize = 1024;

/// Refuses a pointer of Git LFS and a locked file of git-crypt. The first [`MAX_POINTER`] bytes are enough.
/// The clusters would otherwise get such a file in place of its content.
pub fn check(bytes: &[u8]) -> Result<(), String> {
    let is_pointer = bytes.len() < MAX_POINTER
        && bytes.starts_with(b"version https://git-lfs.github.com/spec/")
        && String::from_utf8_lossy(bytes).contains("\noid ");
    if is_pointer {
        Err("it is a pointer of Git LFS, and not the file: run `git lfs pull`".to_owned())
    } else if bytes.starts_with(b"\0GITCRYPT\0") {
        Err("it is encrypted with git-crypt: deliver an ExternalSecret instead, or run `git-crypt unlock`"
            .to_owned())
    } else {
        Ok(())
    }
}
