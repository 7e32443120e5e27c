//! Reads JSON as Go's `encoding/json` reads it into a struct, because Toxiproxy's users rely on
//! that. Keys match in any case. Of repeated keys the last one wins, and repeated objects are
//! merged. `null` changes nothing, and text after the first value is ignored.

use std::fmt;

use serde::de::{DeserializeOwned, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

/// Reads the first value of `bytes`. The fields of `T` must have names in lower case.
pub(super) fn read<T: DeserializeOwned + Default>(bytes: &[u8]) -> Result<T, String> {
    let text = String::from_utf8_lossy(bytes);
    let mut value = Value::Null;
    let mut json = serde_json::Deserializer::from_str(&text);
    Target(&mut value).deserialize(&mut json).map_err(|e| e.to_string())?;
    if value.is_null() {
        return Ok(T::default());
    }
    serde_path_to_error::deserialize(value).map_err(|e| e.to_string())
}

/// A value that the next JSON value overwrites or extends.
struct Target<'v>(&'v mut Value);

impl Target<'_> {
    fn set<E>(self, value: impl Into<Value>) -> Result<(), E> {
        *self.0 = value.into();
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for Target<'_> {
    type Value = ();

    fn deserialize<D: serde::Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        json.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Target<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E>(self, value: bool) -> Result<(), E> {
        self.set(value)
    }

    fn visit_i64<E>(self, value: i64) -> Result<(), E> {
        self.set(value)
    }

    fn visit_u64<E>(self, value: u64) -> Result<(), E> {
        self.set(value)
    }

    fn visit_f64<E>(self, value: f64) -> Result<(), E> {
        self.set(value)
    }

    fn visit_str<E>(self, value: &str) -> Result<(), E> {
        self.set(value)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let (mut list, mut item) = (Vec::new(), Value::Null);
        while items.next_element_seed(Target(&mut item))?.is_some() {
            list.push(item.take());
        }
        self.set(list)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        let mut map = if let Value::Object(map) = self.0.take() { map } else { Map::new() };
        while let Some(key) = entries.next_key::<String>()? {
            // Go also matches the long s with s.
            let key = key.to_lowercase().replace('ſ', "s");
            entries.next_value_seed(Target(map.entry(key).or_insert(Value::Null)))?;
        }
        self.set(map)
    }
}
