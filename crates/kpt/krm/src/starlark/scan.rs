//! The lexer.

use std::fmt;

/// The position of a token, from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Position {
    pub line: u32,
    pub column: u32,
}

/// A syntax error.
#[derive(Debug)]
pub(super) struct SyntaxError {
    pub at: Position,
    pub message: String,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Token {
    End,
    Newline,
    Indent,
    Outdent,
    Name(String),
    Int(i64),
    Float(f64),
    String(String),
    /// An operator, bracket or separator.
    Symbol(&'static str),
    Keyword(&'static str),
}

impl fmt::Display for Token {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Token::End => "end of file",
            Token::Newline => "newline",
            Token::Indent => "indent",
            Token::Outdent => "outdent",
            Token::Name(_) => "identifier",
            Token::Int(_) => "int literal",
            Token::Float(_) => "float literal",
            Token::String(_) => "string literal",
            Token::Symbol(sign) => return write!(formatter, "'{sign}'"),
            Token::Keyword(word) => word,
        })
    }
}

const KEYWORDS: [&str; 17] = [
    "and", "break", "continue", "def", "elif", "else", "for", "if", "in", "lambda", "load", "not", "or",
    "pass", "return", "while", "not in",
];

/// Longer operators must precede their prefixes.
const SYMBOLS: [&str; 44] = [
    "//=", "<<=", ">>=", "**", "//", "<<", ">>", "<=", ">=", "==", "!=", "+=", "-=", "*=", "/=", "%=", "&=",
    "|=", "^=", "+", "-", "*", "/", "%", "&", "|", "^", "~", ".", ",", "=", ";", ":", "(", ")", "[", "]",
    "{", "}", "<", ">", "!", "@", "$",
];

/// Reserved words that are not used.
const RESERVED: [&str; 14] = [
    "as", "assert", "async", "await", "class", "del", "except", "finally", "from", "global", "import", "is",
    "raise", "try",
];

struct Scanner<'t> {
    rest: &'t str,
    at: Position,
    tokens: Vec<(Token, Position)>,
    indents: Vec<usize>,
    /// The number of open brackets. Line breaks inside are ignored.
    depth: usize,
}

/// Splits a program into tokens.
pub(super) fn scan(text: &str) -> Result<Vec<(Token, Position)>, SyntaxError> {
    let at = Position { line: 1, column: 1 };
    let mut scanner = Scanner { rest: text, at, tokens: Vec::new(), indents: vec![0], depth: 0 };
    let mut line_start = true;
    while !scanner.rest.is_empty() {
        if line_start && scanner.depth == 0 && scanner.indentation()? {
            continue;
        }
        line_start = scanner.token()?;
    }
    if scanner.tokens.last().is_some_and(|(token, _)| *token != Token::Newline) {
        scanner.push(Token::Newline);
    }
    for _ in 1..scanner.indents.len() {
        scanner.push(Token::Outdent);
    }
    scanner.push(Token::End);
    Ok(scanner.tokens)
}

impl Scanner<'_> {
    fn push(&mut self, token: Token) {
        self.tokens.push((token, self.at));
    }

    fn error<T>(&self, message: impl Into<String>) -> Result<T, SyntaxError> {
        Err(SyntaxError { at: self.at, message: message.into() })
    }

    fn skip(&mut self, length: usize) {
        let (skipped, rest) = self.rest.split_at(length);
        for character in skipped.chars() {
            if character == '\n' {
                self.at = Position { line: self.at.line + 1, column: 1 };
            } else {
                self.at.column += 1;
            }
        }
        self.rest = rest;
    }

    /// Reads the indentation of a line. Returns whether the line was empty and was skipped.
    fn indentation(&mut self) -> Result<bool, SyntaxError> {
        let length = self.rest.len() - self.rest.trim_start_matches([' ', '\t', '\r']).len();
        let width = self.rest[..length].chars().fold(0, |width, character| match character {
            '\t' => width / 8 * 8 + 8,
            ' ' => width + 1,
            _ => width,
        });
        self.skip(length);
        if self.rest.is_empty() || self.rest.starts_with(['\n', '#']) {
            let end = self.rest.find('\n').map_or(self.rest.len(), |end| end + 1);
            self.skip(end);
            return Ok(true);
        }
        if self.indents.last().is_some_and(|indent| width > *indent) {
            self.indents.push(width);
            self.push(Token::Indent);
        }
        while self.indents.last().is_some_and(|indent| width < *indent) {
            self.indents.pop();
            self.push(Token::Outdent);
        }
        if self.indents.last() != Some(&width) {
            return self.error("unindent does not match any outer indentation level");
        }
        Ok(false)
    }

    /// Reads a token. Returns whether a new line follows.
    fn token(&mut self) -> Result<bool, SyntaxError> {
        let Some(first) = self.rest.chars().next() else { return Ok(false) };
        match first {
            ' ' | '\t' | '\r' => self.skip(1),
            '#' => self.skip(self.rest.find('\n').unwrap_or(self.rest.len())),
            '\n' => {
                if self.depth == 0 {
                    self.push(Token::Newline);
                }
                self.skip(1);
                return Ok(true);
            }
            '\\' => {
                let length = if self.rest.starts_with("\\\r\n") { 3 } else { 2 };
                if !self.rest[..length.min(self.rest.len())].ends_with('\n') {
                    return self.error("stray backslash in program");
                }
                self.skip(length);
            }
            '"' | '\'' => self.text(0, false)?,
            'r' if self.rest[1..].starts_with(['"', '\'']) => self.text(1, true)?,
            '0'..='9' => self.number()?,
            '.' if self.rest[1..].starts_with(|c: char| c.is_ascii_digit()) => self.number()?,
            _ if first.is_alphabetic() || first == '_' => {
                let end =
                    self.rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(self.rest.len());
                let word = &self.rest[..end];
                if RESERVED.contains(&word) {
                    return self.error(format!("{word}: reserved word"));
                }
                let keyword = KEYWORDS.iter().find(|keyword| **keyword == word);
                self.push(keyword.map_or_else(|| Token::Name(word.to_owned()), |word| Token::Keyword(word)));
                self.skip(end);
            }
            _ => {
                let Some(sign) = SYMBOLS.iter().find(|sign| self.rest.starts_with(**sign)) else {
                    return self.error(format!("unexpected input character `{first}`"));
                };
                match *sign {
                    "(" | "[" | "{" => self.depth += 1,
                    ")" | "]" | "}" => match self.depth.checked_sub(1) {
                        Some(depth) => self.depth = depth,
                        None => return self.error(format!("unexpected \"{sign}\"")),
                    },
                    "!" | "@" | "$" => return self.error(format!("unexpected input character `{sign}`")),
                    _ => {}
                }
                self.push(Token::Symbol(sign));
                self.skip(sign.len());
            }
        }
        Ok(false)
    }

    fn number(&mut self) -> Result<(), SyntaxError> {
        let is_part = |(at, character): (usize, char)| {
            let after_exponent =
                at > 0 && matches!(self.rest.as_bytes()[at - 1], b'e' | b'E') && !self.rest.starts_with("0x");
            character.is_ascii_alphanumeric()
                || character == '.'
                || (after_exponent && matches!(character, '+' | '-'))
        };
        let end = self.rest.char_indices().find(|pair| !is_part(*pair)).map_or(self.rest.len(), |(at, _)| at);
        let word = self.rest[..end].to_lowercase();
        let radix =
            |prefix, radix| word.strip_prefix(prefix).map(|digits| i64::from_str_radix(digits, radix).ok());
        let integer = radix("0x", 16).or_else(|| radix("0o", 8)).or_else(|| radix("0b", 2));
        let integer = integer.unwrap_or_else(|| word.parse().ok());
        let token = match (integer, word.parse::<f64>()) {
            (Some(value), _) => Token::Int(value),
            (None, Ok(value)) if word.contains(['.', 'e']) => Token::Float(value),
            _ => return self.error(format!("invalid or too large number {word}")),
        };
        self.push(token);
        self.skip(end);
        Ok(())
    }

    /// Reads a string. `prefix` is the length of the text before its quotes.
    fn text(&mut self, prefix: usize, raw: bool) -> Result<(), SyntaxError> {
        let quote = &self.rest[prefix..=prefix];
        let triple = quote.repeat(3);
        let is_long = self.rest[prefix..].starts_with(&triple);
        let delimiter = if is_long { triple } else { quote.to_owned() };
        let mut text = String::new();
        let mut at = prefix + delimiter.len();
        loop {
            let rest = &self.rest[at..];
            if rest.starts_with(&delimiter) {
                break;
            }
            let Some(next) = rest.chars().next() else { return self.error("unexpected EOF in string") };
            if next == '\n' && !is_long {
                return self.error("unexpected newline in string");
            }
            if next == '\\' && raw {
                let escaped = rest[1..].chars().next().unwrap_or_default();
                text.extend([next, escaped]);
                at += 1 + escaped.len_utf8();
            } else if next == '\\' {
                let (character, length) =
                    escape(&rest[1..]).map_or_else(|message| self.error(message), Ok)?;
                text.extend(character);
                at += 1 + length;
            } else {
                text.push(next);
                at += next.len_utf8();
            }
        }
        self.push(Token::String(text));
        self.skip(at + delimiter.len());
        Ok(())
    }
}

/// Reads an escape sequence without its backslash. Returns the character, if there is one, and the length.
fn escape(rest: &str) -> Result<(Option<char>, usize), String> {
    let code = |start: usize, length: usize, radix: u32| {
        let digits = rest.get(start..start + length).ok_or("truncated escape sequence")?;
        let character = u32::from_str_radix(digits, radix).ok().and_then(char::from_u32);
        character
            .map(|character| (Some(character), start + length))
            .ok_or_else(|| "invalid escape sequence".to_owned())
    };
    let simple = |character| Ok((Some(character), 1));
    match rest.chars().next() {
        Some('\n') => Ok((None, 1)),
        Some('a') => simple('\x07'),
        Some('b') => simple('\x08'),
        Some('f') => simple('\x0C'),
        Some('n') => simple('\n'),
        Some('r') => simple('\r'),
        Some('t') => simple('\t'),
        Some('v') => simple('\x0B'),
        Some(character @ ('\\' | '\'' | '"')) => simple(character),
        Some('0'..='7') => {
            let length = rest.bytes().take(3).take_while(|byte| (b'0'..=b'7').contains(byte)).count();
            code(0, length, 8)
        }
        Some('x') => code(1, 2, 16),
        Some('u') => code(1, 4, 16),
        Some('U') => code(1, 8, 16),
        Some(other) => Err(format!("invalid escape sequence \\{other}")),
        None => Err("unexpected EOF in string".into()),
    }
}
