//! Writes `prober.yaml` and `coordinator.yaml` for `join`.

use std::net::SocketAddr;

use probity_prober::ProberConfig;
use probity_rpc::access::Role;
use probity_rpc::config::listen_address;
use probity_rpc::tls::is_loopback;
use probity_rpc::v1::{DescribeHostReply, EnrolReply};
use probity_rpc::yaml;
use serde_json::{Value, json};

use super::home::Home;
use crate::args::JoinArgs;
use crate::cmd::access::ca::write;
use crate::cmd::cluster::member_host::Host;
use crate::render::output::yaml_text;
use crate::{Fail, exit};

/// Sets the keys that the flags decide, and keeps those that a person has added.
pub(super) fn write_prober(
    home: &Home,
    args: &JoinArgs,
    enrolled: Option<EnrolReply>,
) -> Result<ProberConfig, Fail> {
    let path = home.config(Role::Prober);
    let load = || ProberConfig::load(&path, false).map_err(Fail::misuse);
    let mut keys = Value::Null;
    if let Ok(text) = yaml::read(&path) {
        load()?;
        keys = yaml::parse(&text).map_err(Fail::misuse)?;
    }
    let before = keys.clone();
    if before.is_null() {
        set_directories(&mut keys, home, Role::Prober);
        if is_on_this_host(&args.url) {
            // A laptop without a network can still try this.
            keys["selfCheck"] = json!({"route": false, "resolver": false});
        }
    }
    if let Some(EnrolReply { name, labels, .. }) = enrolled {
        keys["name"] = name.into();
        keys["labels"] = json!(labels);
    }
    if !keys["coordinators"].as_array().is_some_and(|all| all.contains(&json!(args.url))) {
        keys["coordinators"] = json!([args.url]);
    }
    keys["faults"]["allow"] = json!(args.allow_faults);
    // Without the flag, a list that the user has written into the file stays.
    if !args.allow_command.is_empty() {
        let lines = Vec::from_iter(args.allow_command.iter().map(ToString::to_string));
        keys["faults"]["commands"] = json!(lines);
    }
    if let Some(address) = args.ping_address {
        keys["pingAddress"] = address.to_string().into();
    }
    keys["allowLoopback"] = args.allow_loopback.into();
    if keys != before {
        write_keys(home, Role::Prober, &keys)?;
    }
    load()
}

fn is_on_this_host(address: &str) -> bool {
    let url = url::Url::parse(address).ok();
    match url.as_ref().and_then(url::Url::host_str) {
        Some(host) => is_loopback(&format!("{host}:0")),
        None => is_loopback(address),
    }
}

/// Combines the settings of an existing member with this host's addresses and directories.
pub(super) fn write_coordinator(
    home: &Home,
    host: &Host,
    model: DescribeHostReply,
) -> Result<(), Fail> {
    let keys = serde_json::from_str(&model.settings_json).map_err(|e| Fail::of(exit::NO, &e))?;
    let mut keys = Value::Object(keys);
    let is_trial = is_loopback(&host.grpc());
    let listen = |port: u16| match is_trial {
        true => host.at(port).replace("localhost", "127.0.0.1"),
        false => format!(":{port}"),
    };
    let own = home.tls(Role::Coordinator).own().map_err(|e| Fail::of(exit::NO, &e))?;
    set_directories(&mut keys, home, Role::Coordinator);
    keys["name"] = own.name.into();
    keys["listen"] = json!({"http": listen(host.port - 1), "grpc": listen(host.port)});
    keys["advertise"] = host.grpc().into();
    keys["otherMembers"] = model.members.into();
    keys["targetsDir"] = home.etc().join("targets").to_string_lossy().into();
    keys["backups"]["dir"] = home.backups().to_string_lossy().into();
    if keys["externalUrl"].is_null() {
        keys["externalUrl"] = format!("https://{}", host.at(host.port - 1)).into();
    }
    // A page on loopback is for a proxy on its host. Any other address is the first host's.
    let page: Option<SocketAddr> = keys["statusPage"]["listen"].as_str().and_then(listen_address);
    if let Some(page) = page.filter(|page| is_trial || !page.ip().is_loopback()) {
        keys["statusPage"]["listen"] = listen(page.port()).into();
    }
    let secrets = home.etc().join("secrets");
    if let Some(name) = keys["proxy"]["password"]["secretRef"].as_str()
        && !secrets.join(name).exists()
    {
        return Err(Fail::no(format!(
            "the coordinator needs its proxy's password to start: copy {}/{name} from the first \
             host into {}, and repeat this command",
            model.secrets_dir,
            secrets.display()
        )));
    }
    write_keys(home, Role::Coordinator, &keys)
}

fn set_directories(keys: &mut Value, home: &Home, role: Role) {
    keys["dataDir"] = home.data(role).to_string_lossy().into();
    keys["tls"] = json!({"dir": home.tls(role).dir.to_string_lossy()});
    keys["secretsDir"] = home.etc().join("secrets").to_string_lossy().into();
}

fn write_keys(home: &Home, role: Role, keys: &Value) -> Result<(), Fail> {
    let head =
        format!("# From `probity join`. `probity explain {}` lists all keys.", role.as_str());
    write(&home.config(role), &format!("{head}\n{}", yaml_text(keys)), 0o644)
}
