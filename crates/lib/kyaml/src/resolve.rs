//! Resolves the types of plain scalars like Go programs: YAML 1.2 with parts of 1.1.

/// Returns the tag of a plain scalar.
pub fn resolve_plain(text: &str) -> &'static str {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => "!!null",
        "true" | "True" | "TRUE" | "false" | "False" | "FALSE" => "!!bool",
        ".nan" | ".NaN" | ".NAN" | ".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF" | "-.inf"
        | "-.Inf" | "-.INF" => "!!float",
        _ => match text.as_bytes()[0] {
            b'.' if is_fraction(text) => "!!float",
            b'0'..=b'9' | b'+' | b'-' => resolve_number(text),
            _ => "!!str",
        },
    }
}

fn resolve_number(text: &str) -> &'static str {
    if is_timestamp(text) {
        return "!!timestamp";
    }
    let digits: std::borrow::Cow<'_, str> =
        if text.contains('_') { text.replace('_', "").into() } else { text.into() };
    if parse_integer(&digits).is_some() {
        "!!int"
    } else if is_finite(&digits) {
        "!!float"
    } else {
        "!!str"
    }
}

/// Returns whether `text` is a decimal number. `parse` also accepts `inf` and `nan`, which are not finite.
fn is_finite(text: &str) -> bool {
    text.parse::<f64>().is_ok_and(f64::is_finite)
}

/// Returns whether `text`, which starts with a dot, is a fraction. Digits may be separated by underscores.
fn is_fraction(text: &str) -> bool {
    let bytes = text.as_bytes();
    let separated = bytes.iter().enumerate().all(|(index, &byte)| {
        byte != b'_'
            || (bytes[index - 1].is_ascii_digit() && bytes.get(index + 1).is_some_and(u8::is_ascii_digit))
    });
    separated && is_finite(&text.replace('_', ""))
}

/// Parses an integer of up to 64 bits with the base 2, 8, 10 or 16.
pub fn parse_integer(text: &str) -> Option<i128> {
    let (sign, unsigned) = match text.strip_prefix(['-', '+']) {
        Some(unsigned) => (text.as_bytes().first().copied(), unsigned),
        None => (None, text),
    };
    let (digits, radix) = match *unsigned.as_bytes() {
        [b'0', b'x' | b'X', ..] => (&unsigned[2..], 16),
        [b'0', b'b' | b'B', ..] => (&unsigned[2..], 2),
        [b'0', b'o' | b'O', ..] => (&unsigned[2..], 8),
        [b'0', _, ..] => (&unsigned[1..], 8),
        _ => (unsigned, 10),
    };
    // The standard library would accept a second sign.
    let value = i128::from(u64::from_str_radix(digits, radix).ok().filter(|_| !digits.starts_with('+'))?);
    let value = if sign == Some(b'-') { -value } else { value };
    // With a sign, 63 bits are left.
    (sign.is_none() || i64::try_from(value).is_ok()).then_some(value)
}

/// Returns whether `text` is a date such as `2001-12-14`, optionally with a time.
fn is_timestamp(text: &str) -> bool {
    let bytes = text.as_bytes();
    if bytes.len() < 8 || bytes[4] != b'-' || !bytes[..4].iter().all(u8::is_ascii_digit) {
        return false;
    }
    let mut rest = &bytes[5..];
    let year = bytes[..4].iter().fold(0, |year, digit| year * 10 + u32::from(digit - b'0'));
    let Some(month) = number(&mut rest).filter(|month| (1..=12).contains(month)) else { return false };
    if !skip(&mut rest, b'-') {
        return false;
    }
    let leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    let days = match month {
        2 if leap => 29,
        2 => 28,
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    };
    if !number(&mut rest).is_some_and(|day| (1..=days).contains(&day)) {
        return false;
    }
    match rest {
        [] => true,
        [b'T' | b't', time @ ..] => is_time(time).is_some_and(is_zone),
        [b' ', ..] => is_time(rest.trim_ascii_start()).is_some_and(<[u8]>::is_empty),
        _ => false,
    }
}

/// Parses a time such as `15:04:05.999` and returns the rest.
fn is_time(mut rest: &[u8]) -> Option<&[u8]> {
    number(&mut rest).filter(|hour| *hour < 24)?;
    skip(&mut rest, b':').then_some(())?;
    number(&mut rest).filter(|minute| *minute < 60)?;
    skip(&mut rest, b':').then_some(())?;
    number(&mut rest).filter(|second| *second < 60)?;
    if let [b'.' | b',', fraction @ ..] = rest {
        let length = fraction.iter().take_while(|byte| byte.is_ascii_digit()).count();
        if length > 0 {
            rest = &fraction[length..];
        }
    }
    Some(rest)
}

/// Returns whether `text` is `Z` or an offset such as `+01:00`.
fn is_zone(text: &[u8]) -> bool {
    let two = |tens: u8, ones: u8, limit: u8| {
        tens.is_ascii_digit() && ones.is_ascii_digit() && (tens - b'0') * 10 + (ones - b'0') <= limit
    };
    match *text {
        [b'Z'] => true,
        [b'+' | b'-', a, b, b':', c, d] => two(a, b, 24) && two(c, d, 60),
        _ => false,
    }
}

/// Parses a number with one or two digits.
fn number(rest: &mut &[u8]) -> Option<u32> {
    let length = rest.iter().take(2).take_while(|byte| byte.is_ascii_digit()).count();
    let (digits, after) = rest.split_at(length);
    *rest = after;
    (length > 0).then(|| digits.iter().fold(0, |value, digit| value * 10 + u32::from(digit - b'0')))
}

fn skip(rest: &mut &[u8], byte: u8) -> bool {
    let found = rest.first() == Some(&byte);
    *rest = &rest[usize::from(found)..];
    found
}
