//! Comments of nodes.

use std::fmt;
use std::ops::Deref;

/// Comment lines, including the `#`. An empty comment takes little memory, because most nodes have none.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Comment(Option<Box<Text>>);

#[derive(Clone, PartialEq, Eq)]
struct Text(Box<str>);

impl Comment {
    /// Returns whether this is a setter, such as `# kpt-set: ${name}`.
    pub(crate) fn is_setter(&self) -> bool {
        self.starts_with("# kpt-set:")
    }

    /// Removes the comment.
    pub fn clear(&mut self) {
        self.0 = None;
    }
}

impl Deref for Comment {
    type Target = str;

    fn deref(&self) -> &str {
        self.0.as_ref().map_or("", |text| &text.0)
    }
}

impl<T: Into<Box<str>>> From<T> for Comment {
    fn from(text: T) -> Self {
        let text = text.into();
        Self((!text.is_empty()).then(|| Box::new(Text(text))))
    }
}

impl PartialEq<&str> for Comment {
    fn eq(&self, other: &&str) -> bool {
        **self == **other
    }
}

impl fmt::Debug for Comment {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&**self, formatter)
    }
}
