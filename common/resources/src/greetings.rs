//! The services that a TCP probe knows by their scheme, such as `redis://`.
//!
//! An open port does not show that its service works. Each dialogue here does, without a login.
//! A dialogue is stored as `send` and `expect`, which probers of all releases can run. A newer
//! prober recognises the service by the pattern, so a pattern must not change.

use percent_encoding::percent_decode_str;

/// With more, a byte of the length of a startup message would not be ASCII.
const POSTGRES_NAMES_BYTES_MAX: usize = 100;

/// A service with a built-in dialogue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Service {
    /// `redis://` and `rediss://`.
    Redis,
    /// `postgres://`.
    Postgres,
    /// `smtp://`.
    Smtp,
    /// `ssh://`.
    Ssh,
}

/// What a scheme stands for.
pub(crate) struct Greeting {
    service: Service,
    schemes: &'static [&'static str],
    pub(crate) port: u16,
    pub(crate) expect: &'static str,
}

const ALL: [Greeting; 4] = [
    Greeting {
        service: Service::Redis,
        schemes: &["redis", "rediss"],
        port: 6379,
        expect: r"^(\+PONG|-NOAUTH)",
    },
    // A ready server asks for a password, or refuses the user or the database. One that starts,
    // stops or has too many clients sends another code. PgBouncer sends 08P01 for any error.
    Greeting {
        service: Service::Postgres,
        schemes: &["postgres", "postgresql"],
        port: 5432,
        expect: r"(?s-u)^(R\x00|E.*\x00C(28|3D|08P01))",
    },
    Greeting { service: Service::Smtp, schemes: &["smtp"], port: 25, expect: "^220[ -]" },
    Greeting { service: Service::Ssh, schemes: &["ssh"], port: 22, expect: "(?m)^SSH-" },
];

pub(crate) fn of(scheme: &str) -> Option<&'static Greeting> {
    ALL.iter().find(|greeting| greeting.schemes.contains(&scheme))
}

impl Service {
    /// The service whose dialogue has this `expect`.
    pub fn of_pattern(pattern: &str) -> Option<Service> {
        ALL.iter().find(|greeting| greeting.expect == pattern).map(|greeting| greeting.service)
    }
}

impl Greeting {
    /// What the probe sends first. `user` and `database` are the parts of its URL, or empty.
    /// `None` if the service does not take them.
    pub(crate) fn send(&self, user: &str, database: &str) -> Option<String> {
        match self.service {
            Service::Postgres => startup_message(user, database),
            _ if !user.is_empty() || !database.is_empty() => None,
            Service::Redis => Some("PING\r\n".to_owned()),
            Service::Smtp | Service::Ssh => Some(String::new()),
        }
    }

    /// Says which URLs are valid. The URL may have a password, so the text does not quote it.
    pub(crate) fn expected_form(&self, scheme: &str) -> String {
        if self.service == Service::Postgres {
            return format!(
                "the probe does not log in, so it takes no password: expected {scheme}://HOST or \
                 {scheme}://USER@HOST:PORT/DATABASE, with names of up to \
                 {POSTGRES_NAMES_BYTES_MAX} bytes in all"
            );
        }
        format!(
            "the probe does not log in, so it takes no user, password or database: expected \
             {scheme}://HOST or {scheme}://HOST:PORT"
        )
    }
}

/// The first message of a client of PostgreSQL, in protocol version 3.0.
fn startup_message(user: &str, database: &str) -> Option<String> {
    if user.contains([':', '@']) || database.contains(['/', '@']) {
        return None;
    }
    let user = percent_decode_str(if user.is_empty() { "postgres" } else { user });
    let user = user.decode_utf8().ok()?;
    let database = percent_decode_str(database).decode_utf8().ok()?;
    let names = format!("{user}{database}");
    if names.len() > POSTGRES_NAMES_BYTES_MAX || names.contains(char::is_control) {
        return None;
    }
    let mut body = format!("\0\x03\0\0user\0{user}\0");
    if !database.is_empty() {
        body += &format!("database\0{database}\0");
    }
    Some(format!("\0\0\0{}{body}\0", char::from(body.len() as u8 + 5)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn startup_message_names_the_user_and_the_database() {
        for (user, database, message) in [
            ("", "", Some("\0\0\0\x17\0\x03\0\0user\0postgres\0\0")),
            ("a%40b", "shop", Some("\0\0\0\x20\0\x03\0\0user\0a@b\0database\0shop\0\0")),
            ("app:password", "", None),
            ("a%00b", "", None),
            (&"a".repeat(60), &"b".repeat(60), None),
        ] {
            assert_eq!(startup_message(user, database).as_deref(), message, "{user}");
        }
    }
}
