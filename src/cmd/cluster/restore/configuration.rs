//! Adapts the settings in a backup to a new host: its directory, and its addresses.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::path::Path;

use probity_coordinator::CoordinatorConfig;
use probity_coordinator::complete_backup::{Manifest, ServerKind, layout};
use probity_coordinator::config::{UpFile, UpFlags};
use probity_rpc::config::listen_address;
use serde_json::{Value, json};

use crate::Fail;
use crate::args::RestoreArgs;

/// The addresses on which a server listens, as JSON pointers.
const LISTENERS: [&str; 3] = ["/listen/http", "/listen/grpc", "/statusPage/listen"];

/// The settings of a server in `dir` that is the only member of its cluster.
pub(super) fn adapt(manifest: &Manifest, dir: &Path, args: &RestoreArgs) -> Value {
    let at = |name: &str| json!(dir.join(name).to_string_lossy());
    let mut keys = manifest.settings.clone();
    for key in ["initialMembers", "otherMembers", "autoMembers"] {
        keys.remove(key);
    }
    let listen = json!({"http": "127.0.0.1:7600", "grpc": "127.0.0.1:7601"});
    keys.entry("listen").or_insert(listen);
    let browsers =
        json!({"certFile": at(layout::HTTP_CERTIFICATE), "keyFile": at(layout::HTTP_KEY)});
    for (key, moved) in [
        ("tls", json!({"dir": at(layout::TLS)})),
        ("secretsDir", at(layout::SECRETS)),
        ("targetsDir", at(layout::TARGETS)),
        ("httpCertificate", browsers),
    ] {
        if let Some(value) = keys.get_mut(key) {
            *value = moved;
        }
    }
    let mut keys = Value::Object(keys);
    keys["dataDir"] = match manifest.server {
        ServerKind::Up => at(layout::DATA),
        ServerKind::Coordinator => at(&format!("{}/coordinator", layout::DATA)),
    };
    if let Some(http) = args.listen {
        move_listeners(&mut keys, http);
    }
    if let Some(url) = &args.external_url {
        keys["externalUrl"] = json!(url.0);
    }
    if let Some(address) = &args.advertise {
        keys["advertise"] = json!(address.0);
    }
    keys
}

fn address_at(keys: &Value, pointer: &str) -> Option<SocketAddr> {
    listen_address(keys.pointer(pointer)?.as_str()?)
}

fn move_listeners(keys: &mut Value, http: SocketAddr) {
    let Some(old) = address_at(keys, LISTENERS[0]) else { return };
    for pointer in LISTENERS {
        if let Some(address) = address_at(keys, pointer).filter(|a| a.ip() == old.ip())
            && let Some(value) = keys.pointer_mut(pointer)
        {
            let port = if address == old { http.port() } else { address.port() };
            *value = json!(SocketAddr::new(http.ip(), port));
        }
    }
}

/// The addresses in the settings that this host does not have.
pub(super) fn foreign_addresses(keys: &Value) -> Vec<SocketAddr> {
    let is_foreign = |address: &SocketAddr| {
        UdpSocket::bind((address.ip(), 0)).is_err_and(|e| e.kind() == ErrorKind::AddrNotAvailable)
    };
    LISTENERS.iter().filter_map(|pointer| address_at(keys, pointer)).filter(is_foreign).collect()
}

/// Reads a configuration file as its server does.
pub(super) fn load(server: ServerKind, path: &Path) -> Result<CoordinatorConfig, Fail> {
    if server == ServerKind::Coordinator {
        return CoordinatorConfig::load(path, true).map_err(Fail::misuse);
    }
    let flags =
        UpFlags { data_dir: None, listen: None, external_url: None, advertise: None, login: false };
    let file = UpFile::read(Some(path), flags).map_err(Fail::misuse)?;
    let listen = file.listen().map(|set| set.unwrap_or((Ipv4Addr::LOCALHOST, 0).into()));
    if listen.iter().any(|address| address.port() == 0) {
        return Err(Fail::misuse("invalid port 0 in listen: expected 1 to 65535"));
    }
    Ok(file.complete("local", &probity_os::host_name(), listen).map_err(Fail::misuse)?.coordinator)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Cli, Command};

    #[test]
    fn member_moves_to_the_new_directory_and_address_without_its_peers() {
        let settings = json!({
            "dataDir": "/old",
            "tls": {"dir": "/old/tls"},
            "otherMembers": ["b.test:7601"],
            "listen": {"http": "192.0.2.1:7600", "grpc": "192.0.2.1:7601"},
            "statusPage": {"listen": "127.0.0.1:7610"},
        });
        let manifest = json!({"server": "coordinator", "settings": settings, "arguments": []});
        let manifest: Manifest = serde_json::from_value(manifest).expect("a manifest");
        let cli = Cli::parse_from(["probity", "restore", "file", "--listen", "192.0.2.2:443"]);
        let Command::Restore(args) = cli.command else { panic!("another command") };

        let keys = adapt(&manifest, Path::new("/new"), &args);

        let expected = json!({
            "dataDir": "/new/probity-data/coordinator",
            "tls": {"dir": "/new/probity-data/tls"},
            "listen": {"http": "192.0.2.2:443", "grpc": "192.0.2.2:7601"},
            "statusPage": {"listen": "127.0.0.1:7610"},
        });
        assert_eq!(keys, expected);
    }
}
