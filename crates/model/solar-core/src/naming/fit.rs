//! Shortens names that exceed a limit.

use crate::naming::hash::hash8;

/// Length of the suffix: `-` and a hash.
const SUFFIX: usize = 9;

/// Returns `name` unchanged if it has at most `limit` bytes. Otherwise returns its beginning with `-` and the [`hash8`]
/// of the whole name.
///
/// The result has at most `limit` bytes. No character is split, and the part before the suffix does not end in `-` or
/// `.`. If nothing of that part is left, the result is the hash alone. Different long names stay different even if they
/// begin alike.
pub fn fit(name: &str, limit: usize) -> String {
    if name.len() <= limit {
        return name.to_owned();
    }
    let end = name.floor_char_boundary(limit.saturating_sub(SUFFIX));
    let head = name[..end].trim_end_matches(['-', '.']);
    let mut hash = hash8(name);
    if head.is_empty() {
        hash.truncate(limit);
        return hash;
    }
    format!("{head}-{hash}")
}
