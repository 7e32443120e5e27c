//! Recognises the keys of APIs in what people write, for `add` and for the import of Gatus.

use probity_proto::secret_refs::{START, is_credential};

/// A shorter word can look random by chance.
const KEY_BYTES_MIN: usize = 16;
/// A random key changes between digits, small letters and capitals at about every second character.
/// Words and dates change far less often.
const BYTES_PER_CHANGE_MAX: usize = 4;

/// Whether a text contains a long word that looks random.
pub(crate) fn has_key(text: &str) -> bool {
    let is_change = |pair: &&[u8]| {
        pair[0].is_ascii_digit() != pair[1].is_ascii_digit()
            || pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase()
    };
    text.split(|c: char| !c.is_ascii_alphanumeric() && !"+-_".contains(c)).any(|word| {
        let word = Vec::from_iter(word.bytes().filter(u8::is_ascii_alphanumeric));
        let changes = word.windows(2).filter(is_change).count();
        word.len() >= KEY_BYTES_MIN && changes * BYTES_PER_CHANGE_MAX >= word.len()
    })
}

/// Whether the name or the value of a parameter says that it is a key.
pub(crate) fn is_key(name: &str, value: &str) -> bool {
    is_credential(name, value) || has_key(value) && !value.contains(START)
}

/// Whether a parameter in the query of a URL is a key.
pub(crate) fn has_key_in_query(url: &str) -> bool {
    let mut parameters = url.split(['?', '&']).skip(1).filter_map(|pair| pair.split_once('='));
    parameters.any(|(name, value)| is_key(name, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_in_a_query_is_found_by_its_name_or_its_value() {
        for query in [
            "api_key=a",
            "a=1&code=Qm7xT2-vLp9Rk4_Wz8Hc3Nf6==",
            "appid=3f9a0c7be1d24a58b6e0c9d7f1a2b3c4",
            "id=5d1c7e0a-93b4-4f6e-a2d8-0c7b1e9f3a46",
        ] {
            assert!(has_key_in_query(&format!("http://a.test/?{query}")), "{query}");
        }
        for query in [
            "code=200",
            "token=$(secrets.a)",
            "q=getUserAccountDetails",
            "page=summer-sale-2027-blue-shoes",
            "since=2027-01-05T03:00:00Z",
        ] {
            assert!(!has_key_in_query(&format!("http://a.test/?{query}")), "{query}");
        }
    }
}
