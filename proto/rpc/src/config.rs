//! Defines the keys of configuration files: `coordinator.yaml`, `prober.yaml` and `injector.yaml`.
//!
//! [`config_object!`](crate::config_object) defines each key once: its name, type, default, meaning
//! and parser. The parser and the documentation (`probity explain prober`,
//! docs/reference/configuration.md) come from this definition, so they cannot differ.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::Duration;

use probity_proto::docs::{FieldRow, REQUIRED};
use probity_proto::units;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};

/// A type that can be read as a value from a configuration file. The trait describes the type for
/// the generated documentation.
pub trait ConfigValue: DeserializeOwned {
    /// The type's name in the documentation.
    const TYPE: &'static str;
    /// The text for the "default" column of the configuration reference. It is used when a key of
    /// this type does not declare a default value. Most types show "required", but an `Option`
    /// shows nothing.
    const WITHOUT_DEFAULT: &'static str = REQUIRED;

    /// Returns the documentation of the nested keys if this type is a YAML object. The path of each
    /// key is relative to that object.
    fn keys() -> Vec<FieldRow> {
        Vec::new()
    }

    /// Completes a value as it was written, for example a path that begins with `~`.
    fn resolve(self) -> Result<Self, String> {
        Ok(self)
    }
}

/// Reads a value of a configuration file, and completes it with [`ConfigValue::resolve`].
pub fn resolved<'de, D: Deserializer<'de>, T: ConfigValue>(file: D) -> Result<T, D::Error> {
    T::deserialize(file)?.resolve().map_err(D::Error::custom)
}

/// A value that was read with [`resolved`]. A missing key is an error, unless `T` is an `Option`.
#[derive(Debug)]
pub struct Resolved<T>(pub T);

impl<'de, T: ConfigValue> Deserialize<'de> for Resolved<T> {
    fn deserialize<D: Deserializer<'de>>(file: D) -> Result<Self, D::Error> {
        resolved(file).map(Resolved)
    }
}

/// Defines an object of a configuration file.
///
/// - `key: Type,` is required, unless the type is an `Option`.
/// - `key: Type = "60s",` has a default. It is written as YAML, and parsed like a value in the
///   file.
/// - `key: Option<Type> => "the host's name",` describes a default that the caller computes.
///
/// The doc comment of a key is its meaning in the documentation.
#[macro_export]
macro_rules! config_object {
    (@parsed $type:ty) => { $type };
    (@parsed $type:ty, $default:literal) => { Option<$type> };
    (@value $value:expr) => { $value };
    (@value $value:expr, $default:literal) => {
        match $value {
            Some(value) => value,
            None => $crate::yaml::parse($default).map_err(::serde::de::Error::custom)?,
        }
    };
    ($(#[$about:meta])* $vis:vis struct $name:ident {$(
        $(#[doc = $text:literal])+
        $key_vis:vis $key:ident: $type:ty $(= $default:literal)? $(=> $computed:literal)?,
    )+}) => {
        $(#[$about])*
        #[derive(Debug, Clone)]
        $vis struct $name {$(
            $(#[doc = $text])+
            $key_vis $key: $type,
        )+}

        impl<'de> ::serde::Deserialize<'de> for $name {
            fn deserialize<D: ::serde::Deserializer<'de>>(file: D) -> Result<Self, D::Error> {
                #[derive(::serde::Deserialize)]
                #[serde(rename_all = "camelCase", deny_unknown_fields, expecting = "an object")]
                struct WrittenKeys {
                    $($key: $crate::config::Resolved<
                        $crate::config_object!(@parsed $type $(, $default)?)
                    >,)+
                }
                let file = WrittenKeys::deserialize(file)?;
                Ok($name {$(
                    $key: $crate::config_object!(@value file.$key.0 $(, $default)?),
                )+})
            }
        }

        impl $crate::config::ConfigValue for $name {
            const TYPE: &'static str = "object";

            fn keys() -> Vec<::probity_proto::docs::FieldRow> {
                let mut rows = Vec::new();
                $($crate::config::describe::<$type>(
                    &mut rows,
                    stringify!($key),
                    [$($default,)? $($computed,)?].first().copied(),
                    concat!($($text),+).trim_start(),
                );)+
                rows
            }
        }
    };
}

/// Adds the documentation of a key, and of the keys below it.
pub fn describe<T: ConfigValue>(
    rows: &mut Vec<FieldRow>,
    field: &str,
    default: Option<&'static str>,
    text: &'static str,
) {
    let name = camel_case(field);
    let default = match default {
        // The keys below the object show their own defaults.
        Some("{}") => "",
        Some(default) => default,
        None => T::WITHOUT_DEFAULT,
    };
    rows.push((Cow::Owned(name.clone()), T::TYPE, default, text));
    rows.extend(T::keys().into_iter().map(|(path, kind, default, text)| {
        (Cow::Owned(format!("{name}.{path}")), kind, default, text)
    }));
}

/// The name of a key in the file: `data_dir` is `dataDir`, as with serde's `camelCase`.
fn camel_case(field: &str) -> String {
    let mut words = field.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |name, word| name + &word[..1].to_ascii_uppercase() + &word[1..])
}

/// The documentation of a whole file: a row for the file, then a row for each key.
pub fn file_docs<T: ConfigValue>(name: &'static str, text: &'static str) -> Vec<FieldRow> {
    let mut rows = Vec::new();
    describe::<T>(&mut rows, name, Some(""), text);
    rows
}

macro_rules! plain_types {
    ($($type:ty: $name:literal,)+) => {$(
        impl ConfigValue for $type {
            const TYPE: &'static str = $name;
        }
    )+};
}

plain_types! {
    bool: "boolean",
    usize: "number",
    String: "string",
    BTreeMap<String, String>: "object",
    BTreeMap<String, HostPort>: "object",
    BTreeMap<String, Vec<String>>: "object",
}

impl ConfigValue for PathBuf {
    const TYPE: &'static str = "path";

    fn resolve(self) -> Result<PathBuf, String> {
        let home = std::env::home_dir().filter(|home| home.is_absolute());
        expand_home(self, home.as_deref(), Path::exists)
    }
}

/// Replaces a leading `~` by the home directory, and refuses what else only a shell would expand.
/// A path that `exists` as it is written stays, because it may hold data.
fn expand_home(
    path: PathBuf,
    home: Option<&Path>,
    exists: fn(&Path) -> bool,
) -> Result<PathBuf, String> {
    if !path.to_string_lossy().starts_with(['~', '$']) || exists(&path) {
        return Ok(path);
    }
    match (path.strip_prefix("~"), home) {
        (Ok(rest), Some(home)) => Ok(home.join(rest)),
        (Ok(_), None) => Err(format!("cannot expand {path:?}: HOME is not set")),
        (Err(_), _) => Err(format!("cannot expand {path:?}: write the whole path, or use ~/")),
    }
}

impl<T: ConfigValue> ConfigValue for Option<T> {
    const TYPE: &'static str = T::TYPE;
    const WITHOUT_DEFAULT: &'static str = "";

    fn resolve(self) -> Result<Self, String> {
        self.map(T::resolve).transpose()
    }

    fn keys() -> Vec<FieldRow> {
        T::keys()
    }
}

impl<T: ConfigValue> ConfigValue for Vec<T> {
    const TYPE: &'static str = "array";

    fn keys() -> Vec<FieldRow> {
        T::keys()
    }
}

/// Defines wrapper types whose value is parsed from a string in the file.
macro_rules! text_types {
    ($($(#[$about:meta])* $name:ident($type:ty): $kind:literal, $parse:expr;)+) => {$(
        $(#[$about])*
        #[derive(Debug, Clone)]
        pub struct $name(pub $type);

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(file: D) -> Result<Self, D::Error> {
                let text = String::deserialize(file)?;
                let parse: fn(&str) -> Result<$type, String> = $parse;
                parse(&text).map($name).map_err(D::Error::custom)
            }
        }

        impl ConfigValue for $name {
            const TYPE: &'static str = $kind;
        }
    )+};
}

text_types! {
    /// A duration such as `30s`.
    Time(Duration): "duration", |text| units::parse_duration(text).map(Duration::from_micros);
    /// A number of bytes such as `256MiB`.
    Size(u64): "size", units::parse_bytes;
    /// A share such as `1%`, in parts per million.
    Share(u32): "percentage", units::parse_percent_ppm;
    /// An IP address with a port, to listen on.
    ListenAddress(SocketAddr): "ip:port", |text| {
        let expected = "expected IP:PORT, for example 127.0.0.1:7600 or [::1]:7600";
        listen_address(text).ok_or_else(|| format!("invalid address {text:?}: {expected}"))
    };
    /// An IP address without a port.
    PingAddress(std::net::IpAddr): "ip", |text| {
        let expected = "expected an IP address, for example 192.0.2.7";
        text.parse().map_err(|_| format!("invalid address {text:?}: {expected}"))
    };
    /// The URL of a web server, without a slash at its end.
    WebUrl(String): "url", |text| {
        check_web_url(text)?;
        match text.contains(['?', '#']) {
            true => Err(format!("invalid URL {text:?}: expected one without ? and #")),
            false => Ok(text.trim_end_matches('/').to_owned()),
        }
    };
    /// A URL template for traces. `{traceId}` stands for the id of the trace.
    TraceUrl(String): "url", |text| {
        check_web_url(&text.replace(TRACE_ID_MARK, "0"))?;
        match text.contains(TRACE_ID_MARK) {
            true => Ok(text.to_owned()),
            false => Err(format!(
                "invalid URL {text:?}: {TRACE_ID_MARK} is missing, expected for example \
                 https://jaeger.example.com/trace/{TRACE_ID_MARK}"
            )),
        }
    };
    /// The gRPC address of a coordinator, or the web address of its cluster.
    CoordinatorAddress(String): "host:port or URL", |text| {
        if is_host_and_port(text) || crate::tunnel::WebAddress::parse(text).is_some() {
            return Ok(text.to_owned());
        }
        let expected = "expected HOST:PORT, for example c1.example.com:7601, or a web address";
        Err(format!("invalid address {text:?}: {expected}"))
    };
    /// A host name or IP address with a port, to connect to.
    HostPort(String): "host:port", |text| {
        if is_host_and_port(text) {
            return Ok(text.to_owned());
        }
        let expected = "expected HOST:PORT, for example c1.example.com:7601";
        Err(format!("invalid address {text:?}: {expected}"))
    };
}

fn is_host_and_port(text: &str) -> bool {
    text.rsplit_once(':')
        .is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok())
}

/// Parses `IP:PORT` as Go does: `:PORT` without a host means all addresses of this host.
pub fn listen_address(text: &str) -> Option<SocketAddr> {
    let Some(port) = text.strip_prefix(':') else { return text.parse().ok() };
    let port = port.parse().ok()?;
    let has_ipv6 = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok();
    let all = if has_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    Some(SocketAddr::new(all, port))
}

/// Checks that a text is the URL of a web page, and that it has no password in it. The error is for
/// people.
pub fn check_web_url(text: &str) -> Result<(), String> {
    let expected = "expected for example https://probity.example.com";
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    let host = rest.and_then(|rest| rest.split(['/', '?', '#']).next()).unwrap_or_default();
    if host.contains('@') {
        return Err(format!("invalid URL: a user or password is not allowed in it ({expected})"));
    }
    let is_valid = !host.is_empty() && text.bytes().all(|b| b.is_ascii_graphic());
    if is_valid { Ok(()) } else { Err(format!("invalid URL {text:?}: {expected}")) }
}

/// The placeholder for the trace id in a [`TraceUrl`].
pub const TRACE_ID_MARK: &str = "{traceId}";

config_object! {
    /// Refers to a secret.
    pub struct SecretRef {
        /// Name of a file in `secretsDir`.
        pub secret_ref: String,
    }
}

config_object! {
    /// Where the files for mutual TLS are.
    pub struct TlsDir {
        /// Directory with `ca.crt`, `tls.crt` and `tls.key`.
        /// Changed files are read again without a restart.
        pub dir: PathBuf,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tilde_is_the_home_directory_unless_the_path_exists_as_written() {
        let exists = |path: &Path| path == Path::new("~/old");
        let expand = |path: &str| expand_home(path.into(), Some(Path::new("/home/a")), exists);

        for (path, expected) in [("~/new", "/home/a/new"), ("~/old", "~/old"), ("a/~", "a/~")] {
            assert_eq!(expand(path), Ok(expected.into()), "{path}");
        }
        for path in ["$HOME/new", "${DATA}", "~anna/new"] {
            assert!(expand(path).is_err_and(|m| m.contains(path)), "{path}");
        }
        assert!(expand_home("~/new".into(), None, exists).is_err_and(|m| m.contains("HOME")));
    }
}
