//! Estimates the memory of a parsed object.

use std::io;

use serde::Serialize;
use serde_json::ser::Formatter;
use serde_json::{Serializer, Value};

/// The memory of an item in a list, without its content.
const ITEM: usize = size_of::<Value>();
/// The memory of a map with few entries. Its first node has room for eleven.
const MAP: usize = 11 * (size_of::<String>() + size_of::<Value>());

/// The copies of values that exist while they are put into a RenderTask or a chart.
const COPIES: usize = 4;

/// Returns about how much memory it takes to read `values` and pass them on.
pub fn to_process(values: &impl Serialize) -> usize {
    footprint(values) * COPIES
}

/// Returns about how many bytes `object` takes: its text, and the overhead of maps and lists.
pub fn footprint(object: &impl Serialize) -> usize {
    let (mut text, mut overhead) = (Length(0), 0);
    // The types of solar-api always serialize.
    let _ = object.serialize(&mut Serializer::with_formatter(&mut text, Overhead(&mut overhead)));
    text.0 + overhead
}

/// Counts the written bytes.
struct Length(usize);

impl io::Write for Length {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Adds up the overhead.
struct Overhead<'a>(&'a mut usize);

impl Formatter for Overhead<'_> {
    fn begin_array_value<W: io::Write + ?Sized>(&mut self, _: &mut W, _is_first: bool) -> io::Result<()> {
        *self.0 += ITEM;
        Ok(())
    }

    fn begin_object_key<W: io::Write + ?Sized>(&mut self, _: &mut W, is_first: bool) -> io::Result<()> {
        *self.0 += if is_first { MAP } else { 2 * ITEM };
        Ok(())
    }
}
