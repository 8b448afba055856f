//! Compares an object with its type in k8s-openapi.
//!
//! The type asks a deserializer for each field, and so tells what belongs there. This one notes a wrong value and hands over an
//! empty one, so that one pass finds all faults. It is the only deserializer for these types, which are slow to compile.

use serde::de::value::{Error, StrDeserializer};
use serde::de::{DeserializeOwned, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use super::{Place, Refusal, names, rules, yaml};

/// Notes where `value` is no `T`, or breaks a rule for one of its parts.
pub(super) fn check<T: DeserializeOwned>(value: &Value, place: Place<'_>) {
    // A type can only refuse the empty values that it gets, and that says nothing about the object.
    let _ = T::deserialize(Checker { value, place });
}

struct Checker<'a> {
    value: &'a Value,
    place: Place<'a>,
}

impl<'a> Checker<'a> {
    /// The API server accepts null for every type.
    fn expect(&mut self, is_right: bool, wanted: &str) {
        let (found, is_scalar) = match self.value {
            _ if is_right => return,
            Value::Null => return,
            Value::Bool(_) => ("a boolean", true),
            Value::Number(_) => ("a number", true),
            Value::String(_) => ("a string", false),
            Value::Array(_) => ("a list", false),
            Value::Object(_) => ("a map", false),
        };
        let refusal = match self.value.as_str() {
            _ if self.place.is_annotation() => Refusal::IfUnpatched,
            Some("") => Refusal::IfStillMissing,
            Some(word) if yaml::is_old_boolean(word) => Refusal::ByFlux,
            _ => Refusal::Always,
        };
        let advice = if is_scalar && wanted == "a string" { ": put it in quotes" } else { "" };
        self.place.note(refusal, &format!("must be {wanted}, but is {found}{advice}"));
    }

    fn entries(mut self) -> Entries<'a> {
        self.expect(self.value.is_object(), "a map");
        let rest = self.value.as_object().into_iter().flatten().rev().map(|(key, it)| (&**key, it)).collect();
        Entries { rest, place: self.place }
    }

    fn fields(mut self, type_name: &str, known: &[&str]) -> Entries<'a> {
        if self.value.is_object() {
            rules::check(type_name, self.value, &mut self.place);
        }
        let Entries { mut rest, mut place } = self.entries();
        for (key, _) in rest.iter().rev().filter(|(key, _)| !known.contains(key)) {
            place
                .field(key)
                .note(Refusal::Perhaps, "is an unknown field: check its name and its indentation");
        }
        rest.retain(|(key, _)| known.contains(key) && !["apiVersion", "kind", "status"].contains(key));
        Entries { rest, place }
    }

    fn check_quantity(mut self) {
        self.expect(self.value.is_string() || self.value.is_number(), "a quantity");
        match self.value.as_str() {
            Some("") => self.place.miss(),
            Some(text) if !names::is_quantity(text) => {
                self.place.refuse("is no quantity such as 500m or 512Mi");
            }
            _ => {}
        }
    }
}

impl<'de> Deserializer<'de> for Checker<'_> {
    type Error = Error;

    /// For `IntOrString`.
    fn deserialize_any<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Error> {
        self.expect(self.value.is_string() || self.value.is_i64(), "an integer or a string");
        visitor.visit_i32(0)
    }

    fn deserialize_bool<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Error> {
        self.expect(self.value.is_boolean(), "true or false");
        visitor.visit_bool(false)
    }

    fn deserialize_i32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_i64(visitor)
    }

    fn deserialize_i64<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Error> {
        self.expect(self.value.is_i64(), "an integer");
        visitor.visit_i32(0)
    }

    /// For `ByteString`.
    fn deserialize_str<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Error> {
        if self.value.as_str().is_some_and(|it| !names::is_base64(it)) {
            self.place.refuse("is not Base64");
        }
        self.deserialize_string(visitor)
    }

    fn deserialize_string<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Error> {
        self.expect(self.value.is_string(), "a string");
        visitor.visit_str("")
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.value.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    /// For quantities, times and arbitrary JSON, all of which accept the text of a time.
    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        if name == "Quantity" {
            self.check_quantity();
        }
        visitor.visit_newtype_struct(StrDeserializer::new("1970-01-01T00:00:00Z"))
    }

    fn deserialize_seq<V: Visitor<'de>>(mut self, visitor: V) -> Result<V::Value, Error> {
        self.expect(self.value.is_array(), "a list");
        visitor.visit_seq(Items { list: self, next: 0 })
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(self.entries())
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_map(self.fields(name, fields))
    }

    serde::forward_to_deserialize_any! {
        i8 i16 u8 u16 u32 u64 f32 f64 char bytes byte_buf unit unit_struct tuple tuple_struct enum identifier ignored_any
    }
}

struct Entries<'a> {
    /// The next one is last.
    rest: Vec<(&'a str, &'a Value)>,
    place: Place<'a>,
}

impl Entries<'_> {
    fn pop(&mut self) -> Checker<'_> {
        let (key, value) = self.rest.pop().unwrap_or(("", &Value::Null));
        Checker { value, place: self.place.field(key) }
    }
}

impl<'de> MapAccess<'de> for Entries<'_> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Error> {
        let Some((key, _)) = self.rest.last() else { return Ok(None) };
        seed.deserialize(StrDeserializer::new(key)).map(Some)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Error> {
        seed.deserialize(self.pop())
    }
}

struct Items<'a> {
    list: Checker<'a>,
    next: usize,
}

impl<'de> SeqAccess<'de> for Items<'_> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Error> {
        let Some(value) = self.list.value.get(self.next) else { return Ok(None) };
        self.next += 1;
        seed.deserialize(Checker { value, place: self.list.place.item(self.next - 1) }).map(Some)
    }
}
