//! The rules for names and paths in a folder.

/// The deepest nesting of directories.
pub(crate) const MAX_DEPTH: usize = 64;
/// The longest path, in bytes.
pub(crate) const MAX_PATH: usize = 4096;

/// Returns whether a file with this name stays inside its directory, and is not taken for git's own data.
pub(crate) fn is_safe(name: &str) -> bool {
    if matches!(name, "" | "." | "..")
        || name.contains(|it: char| it.is_control() || matches!(it, '/' | '\\'))
    {
        return false;
    }
    // HFS+ ignores these characters. NTFS ignores trailing dots, spaces and stream names, and has short names.
    let is_ignored = |it: &char| matches!(it, '\u{200c}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{206a}'..='\u{206f}' | '\u{feff}');
    let visible: String = name.chars().filter(|it| !is_ignored(it)).take_while(|it| *it != ':').collect();
    let stem = visible.trim_end_matches(['.', ' ']);
    !stem.eq_ignore_ascii_case(".git") && !stem.eq_ignore_ascii_case("git~1")
}
