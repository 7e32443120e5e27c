//! Reads JSON Web Tokens and their keys, and checks signatures and claims.
//!
//! ring does the cryptography. The crate jsonwebtoken would need a second cryptographic library, or
//! a provider for ring that is as long as the parser here. The checks of claims would stay too,
//! because sessions share them.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use probity_rpc::access::{Caller, Credential, Grant};
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents, UnparsedPublicKey,
};
use serde_json::{Value, json};

use super::config::OpenIdConfig;

/// Size limit for a token or a session that a client sends, in bytes. Tokens can be large, because
/// providers list the user's groups in them.
pub(super) const TOKEN_BYTES_MAX: usize = 16 * 1024;
/// How far the provider's clock and ours may differ, in seconds.
const SKEW_S: i64 = 60;
/// The claim that says whether the provider has verified the address in the claim `email`.
pub(super) const EMAIL_VERIFIED: &str = "email_verified";

/// A public key of the provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Key {
    /// Modulus and exponent.
    Rsa(Vec<u8>, Vec<u8>),
    /// An uncompressed point of P-256.
    P256(Vec<u8>),
}

impl Key {
    /// Reads a JSON Web Key (RFC 7517). Returns `None` if the key is not a signing key of a
    /// supported type.
    pub(super) fn read(jwk: &Value) -> Option<(String, Key)> {
        if jwk["use"].as_str().is_some_and(|u| u != "sig") {
            return None;
        }
        // Some providers pad the encoding, or begin a number with a zero byte for its sign.
        let bytes =
            |name: &str| URL_SAFE_NO_PAD.decode(jwk[name].as_str()?.trim_end_matches('=')).ok();
        let number = |name: &str| Some(bytes(name)?.into_iter().skip_while(|b| *b == 0).collect());
        let key = match jwk["kty"].as_str()? {
            "RSA" => Key::Rsa(number("n")?, number("e")?),
            "EC" if jwk["crv"] == "P-256" => {
                let (x, y) = (bytes("x")?, bytes("y")?);
                if x.len() != 32 || y.len() != 32 {
                    return None;
                }
                Key::P256([vec![4], x, y].concat())
            }
            _ => return None,
        };
        Some((jwk["kid"].as_str().unwrap_or_default().to_owned(), key))
    }

    pub(super) fn algorithm(&self) -> &'static str {
        match self {
            Key::Rsa(..) => "RS256",
            Key::P256(_) => "ES256",
        }
    }

    pub(super) fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        match self {
            Key::Rsa(n, e) => RsaPublicKeyComponents { n, e }
                .verify(&RSA_PKCS1_2048_8192_SHA256, message, signature)
                .is_ok(),
            Key::P256(point) => UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point)
                .verify(message, signature)
                .is_ok(),
        }
    }
}

/// A parsed token that is not verified yet.
pub(super) struct Parts<'a> {
    pub(super) algorithm: String,
    pub(super) key_id: String,
    pub(super) message: &'a str,
    pub(super) signature: Vec<u8>,
    pub(super) claims: Value,
}

/// Whether a credential has the form of a JWT.
pub(crate) fn looks_like_jwt(token: &str) -> bool {
    token.len() <= TOKEN_BYTES_MAX && token.split('.').count() == 3
}

pub(super) fn split_token(token: &str) -> Option<Parts<'_>> {
    let (message, signature) = token.rsplit_once('.')?;
    let (header, claims) = message.split_once('.')?;
    let json =
        |part: &str| serde_json::from_slice::<Value>(&URL_SAFE_NO_PAD.decode(part).ok()?).ok();
    let header = json(header)?;
    // The token requires extensions (RFC 7515, section 4.1.11). None is supported.
    if header.get("crit").is_some() {
        return None;
    }
    Some(Parts {
        algorithm: header["alg"].as_str()?.to_owned(),
        key_id: header["kid"].as_str().unwrap_or_default().to_owned(),
        message,
        signature: URL_SAFE_NO_PAD.decode(signature).ok()?,
        claims: json(claims)?,
    })
}

/// Finds a claim by its name, or by a path such as `realm_access.roles`. A name can contain dots
/// too, as in `https://example.com/groups`, so the whole name goes first.
pub(super) fn find_claim<'a>(claims: &'a Value, path: &str) -> Option<&'a Value> {
    let below = |(dot, _)| find_claim(claims.get(&path[..dot])?, &path[dot + 1..]);
    let whole = claims.get(path).filter(|claim| !claim.is_null());
    whole.or_else(|| path.match_indices('.').find_map(below))
}

/// The values of a claim, which is one string or a list of strings.
fn claim_values(claim: &Value) -> Vec<&str> {
    match claim {
        Value::String(word) => vec![word],
        Value::Array(list) => list.iter().filter_map(Value::as_str).collect(),
        _ => Vec::new(),
    }
}

/// Whether roles depend on an address that the provider has not verified. Some providers send the
/// claim as a string, and some omit it.
pub(super) fn has_unverified_address(config: &OpenIdConfig, claims: &Value) -> bool {
    let verified = &claims[EMAIL_VERIFIED];
    let is_true = verified.as_bool() == Some(true)
        || verified.as_str().is_some_and(|text| text.eq_ignore_ascii_case("true"));
    config.roles_claim == "email" && !verified.is_null() && !is_true
}

/// Returns the user's groups that add a grant, and all grants of the user.
fn find_grants<'a>(config: &OpenIdConfig, claims: &'a Value) -> (Vec<&'a str>, BTreeSet<Grant>) {
    let mut groups = Vec::new();
    let mut grants = BTreeSet::new();
    if has_unverified_address(config, claims) {
        return (groups, grants);
    }
    for group in find_claim(claims, &config.roles_claim).map(claim_values).unwrap_or_default() {
        let before = grants.len();
        grants.extend(config.roles.get(group).into_iter().flatten().cloned());
        if grants.len() > before {
            groups.push(group);
        }
    }
    (groups, grants)
}

/// Keeps only what [`check_claims`] needs to find the same caller in these valid claims.
pub(super) fn reduce_claims(config: &OpenIdConfig, claims: &Value) -> Value {
    let mut reduced = json!({"aud": config.audience});
    reduced[&config.roles_claim] = json!(find_grants(config, claims).0);
    // One of these can be the claim with the groups, and then keeps its original value.
    for name in ["iss", "exp", "sub", EMAIL_VERIFIED, config.name_claim.as_str()] {
        if let Some(value) = find_claim(claims, name) {
            reduced[name] = value.clone();
        }
    }
    reduced
}

/// Checks the claims of a token or a session whose signature is valid.
pub(super) fn check_claims(
    config: &OpenIdConfig,
    claims: &Value,
    now_s: i64,
    origin: String,
) -> Result<Caller, String> {
    if claims["iss"].as_str() != Some(&config.issuer) {
        return Err(format!("the token was not issued by {}", config.issuer));
    }
    if !claim_values(&claims["aud"]).contains(&config.audience.as_str()) {
        return Err(format!("the token is not for audience {:?}", config.audience));
    }
    // Times may have fractions (RFC 7519, section 2).
    let seconds = |name: &str| claims[name].as_f64().map(|s| s as i64);
    match seconds("exp") {
        Some(end) if now_s < end.saturating_add(SKEW_S) => {}
        Some(end) => {
            return Err(format!("the token expired at {}", probity_rpc::tls::format_time(end)));
        }
        None => return Err("the token has no expiry time (exp)".to_owned()),
    }
    if seconds("nbf").is_some_and(|from| now_s < from.saturating_sub(SKEW_S)) {
        return Err("the token is not valid yet: check the clocks".to_owned());
    }
    let name = find_claim(claims, &config.name_claim)
        .and_then(Value::as_str)
        .or(claims["sub"].as_str())
        .filter(|n| !n.is_empty())
        .ok_or("the token has no user name")?;
    Ok(Caller {
        name: name.chars().take(253).collect(),
        grants: find_grants(config, claims).1.into_iter().collect(),
        credential: Credential::OpenId { issuer: config.issuer.clone() },
        origin,
    })
}

/// Entry point for tests/fuzz. Tries to parse the input as a JSON Web Key, as claims in JSON, and
/// as a token.
#[cfg(feature = "fuzz")]
pub(crate) fn fuzz(bytes: &[u8]) {
    let config = OpenIdConfig {
        issuer: "https://a.test".to_owned(),
        audience: "probity".to_owned(),
        name_claim: "email".to_owned(),
        roles_claim: "groups".to_owned(),
        login: None,
        roles: [("sre".to_owned(), Vec::new())].into(),
    };
    if let Ok(json) = serde_json::from_slice::<Value>(bytes) {
        if let Some((_, key)) = Key::read(&json) {
            let _ = (key.algorithm(), key.verifies(b"message", bytes));
        }
        let _ = check_claims(&config, &json, 1_780_000_000, String::new());
    }
    let token = String::from_utf8_lossy(bytes);
    if looks_like_jwt(&token)
        && let Some(parts) = split_token(&token)
    {
        let _ = (parts.algorithm, parts.key_id, parts.message, parts.signature);
        let _ = check_claims(&config, &parts.claims, 1_780_000_000, String::new());
    }
}
