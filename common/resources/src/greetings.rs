//! The services that a TCP probe knows by their scheme, such as `redis://`.
//!
//! An open port does not show that its service works. Each dialogue here does, without a login.

/// What a scheme stands for.
pub(crate) struct Greeting {
    schemes: &'static [&'static str],
    pub(crate) port: u16,
    pub(crate) send: &'static str,
    pub(crate) expect: &'static str,
}

const ALL: [Greeting; 4] = [
    Greeting {
        schemes: &["redis", "rediss"],
        port: 6379,
        send: "PING\r\n",
        expect: r"^(\+PONG|-NOAUTH)",
    },
    // A startup message. A ready server asks for a password, or refuses the user or the database.
    // One that starts, stops or has too many clients sends another code.
    Greeting {
        schemes: &["postgres", "postgresql"],
        port: 5432,
        send: "\0\0\0\x17\0\x03\0\0user\0postgres\0\0",
        expect: r"(?s-u)^(R\x00|E.*\x00C(28|3D|08P01))",
    },
    Greeting { schemes: &["smtp"], port: 25, send: "", expect: "^220[ -]" },
    Greeting { schemes: &["ssh"], port: 22, send: "", expect: "(?m)^SSH-" },
];

pub(crate) fn of(scheme: &str) -> Option<&'static Greeting> {
    ALL.iter().find(|greeting| greeting.schemes.contains(&scheme))
}
