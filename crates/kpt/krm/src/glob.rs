//! Glob patterns for file names.

/// Returns whether `text` matches `pattern`, where `*` and `?` match anything but `/`.
///
/// `[a-z]` and `[^a-z]` are character classes. `\` escapes the next character.
pub(crate) fn matches(pattern: &str, text: &str) -> bool {
    let pattern: Vec<char> = pattern.chars().collect();
    let text: Vec<char> = text.chars().collect();
    // After a mismatch, it is enough to extend the match of the last `*`.
    let (mut at, mut position) = (0, 0);
    let mut star: Option<(usize, usize)> = None;
    while position < text.len() {
        match one(&pattern[at..], text[position]) {
            Some(length) => {
                at += length;
                position += 1;
            }
            None if pattern.get(at) == Some(&'*') => {
                star = Some((at, position));
                at += 1;
            }
            None => match star {
                Some((star_at, taken)) if text[taken] != '/' => {
                    star = Some((star_at, taken + 1));
                    at = star_at + 1;
                    position = taken + 1;
                }
                _ => return false,
            },
        }
    }
    pattern[at..].iter().all(|character| *character == '*')
}

/// Returns the length of the first element of the pattern if it matches `character`.
fn one(pattern: &[char], character: char) -> Option<usize> {
    match *pattern {
        ['*', ..] | [] => None,
        ['?', ..] => (character != '/').then_some(1),
        ['\\', escaped, ..] => (escaped == character).then_some(2),
        ['[', ref rest @ ..] => class(rest, character).map(|length| length + 1),
        [plain, ..] => (plain == character).then_some(1),
    }
}

fn class(pattern: &[char], character: char) -> Option<usize> {
    let negated = pattern.first() == Some(&'^');
    let mut at = usize::from(negated);
    let mut found = false;
    let next = |at: &mut usize| {
        if pattern.get(*at) == Some(&'\\') {
            *at += 1;
        }
        let character = pattern.get(*at).copied();
        *at += 1;
        character
    };
    let mut first = true;
    while first || *pattern.get(at)? != ']' {
        first = false;
        let low = next(&mut at)?;
        let high = if pattern.get(at) == Some(&'-') {
            at += 1;
            next(&mut at)?
        } else {
            low
        };
        found |= (low..=high).contains(&character);
    }
    (found != negated && character != '/').then_some(at + 1)
}

/// Like [`matches`], but also supports `**` for any number of folders and `{a,b}` for alternatives.
pub(crate) fn matches_path(pattern: &str, path: &str) -> bool {
    let parts: Vec<&str> = path.split('/').collect();
    alternatives(pattern).iter().any(|pattern| {
        let pattern: Vec<&str> = pattern.split('/').collect();
        matches_parts(&pattern, &parts, matches)
    })
}

/// Returns whether `parts` match `pattern`, where `**` matches any number of parts. Other elements are compared by
/// `single`.
pub(crate) fn matches_parts(pattern: &[&str], parts: &[&str], single: impl Fn(&str, &str) -> bool) -> bool {
    // For each number of parts, whether the elements so far match exactly these parts.
    let mut reached = vec![false; parts.len() + 1];
    reached[0] = true;
    for element in pattern {
        if *element == "**" {
            for count in 1..=parts.len() {
                reached[count] |= reached[count - 1];
            }
        } else {
            for count in (1..=parts.len()).rev() {
                reached[count] = reached[count - 1] && single(element, parts[count - 1]);
            }
            reached[0] = false;
        }
    }
    reached[parts.len()]
}

/// Expands the alternatives in `pattern`, up to a thousand.
fn alternatives(pattern: &str) -> Vec<String> {
    let mut open = vec![pattern.to_owned()];
    let mut done = Vec::new();
    while let Some(pattern) = open.pop() {
        let choice = pattern.find('}').and_then(|end| Some((pattern[..end].rfind('{')?, end)));
        match choice {
            Some((start, end)) if open.len() + done.len() < 1000 => {
                for choice in pattern[start + 1..end].split(',') {
                    open.push(format!("{}{choice}{}", &pattern[..start], &pattern[end + 1..]));
                }
            }
            _ => done.push(pattern),
        }
    }
    done
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_does_not_match_slashes() {
        for (pattern, text, expected) in [
            ("*.yaml", "a.yaml", true),
            ("*.yaml", "a/b.yaml", false),
            ("a*b*c", "a-b-b-c", true),
            ("a*b*c", "a-b-b-", false),
            ("?.yaml", "ab.yaml", false),
            ("[a-c]x", "bx", true),
            ("[^a-c]x", "bx", false),
            ("[]x]", "]", true),
            (r"\*", "*", true),
            (r"\*", "a", false),
            ("a/*", "a/b", true),
            ("[a", "a", false),
            ("", "", true),
        ] {
            assert_eq!(matches(pattern, text), expected, "{pattern} {text}");
        }
    }

    #[test]
    fn two_stars_match_any_number_of_folders() {
        for (pattern, path, expected) in [
            ("**/a.yaml", "a.yaml", true),
            ("**/a.yaml", "x/y/a.yaml", true),
            ("x/**", "x/y/a.yaml", true),
            ("x/**/a.yaml", "y/a.yaml", false),
            ("{x,y}/*.yaml", "y/a.yaml", true),
            ("{x,y{1,2}}/*.yaml", "y2/a.yaml", true),
            ("*.yaml", "x/a.yaml", false),
        ] {
            assert_eq!(matches_path(pattern, path), expected, "{pattern} {path}");
        }
    }
}
