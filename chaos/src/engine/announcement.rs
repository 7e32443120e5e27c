//! Finds out which faults this host supports and allows, and which pods it runs. The prober
//! announces both, so that a game day is planned only for targets that will accept its faults.

use std::time::Duration;

use probity_error::Error;
use probity_host_faults::{Offer, OfferedPod, ask_offer};
use probity_proto::commands::HELPER_CAPABILITY;
use probity_proto::v1::{Capability, Pod, UndoClass};
use probity_scenario::{AnyKind, COMMAND_CAPABILITY, PODS_CAPABILITY, allows, allows_host_faults};
use tokio::sync::watch;

use super::interface::EngineConfig;

/// How often the engine asks the injector for the supported faults and the pods. The announced list
/// of pods can be out of date by this much.
const ASK_INTERVAL: Duration = Duration::from_secs(3);

/// What a host supports and allows.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Announcement {
    /// The kinds of faults, and whether each is available. The coordinators store this list each
    /// time the prober reports, so it must be short. It therefore omits host faults that the prober
    /// does not allow.
    pub capabilities: Vec<Capability>,
    /// The pods that run on the host.
    pub pods: Vec<Pod>,
}

fn capability(name: String, detail: Result<String, String>) -> Capability {
    let available = detail.is_ok();
    Capability { name, available, detail: detail.unwrap_or_else(|why| why), ..Default::default() }
}

fn announce(config: &EngineConfig, offer: Option<Result<Offer, Error>>) -> Announcement {
    let mut announcement = Announcement::default();
    for kind in AnyKind::all() {
        let is_allowed = allows(&config.allow, kind.name());
        let mut duration_max_us = 0;
        let detail = match (kind, offer.as_ref().filter(|_| is_allowed)) {
            (AnyKind::Proxy(_), _) if !is_allowed => Err(kind.not_allowed()),
            (AnyKind::Proxy(_), _) if config.proxies.is_empty() => {
                Err("this host has no fault proxy (add `proxies` to its configuration)".into())
            }
            (AnyKind::Proxy(_), _) => Ok(String::new()),
            (AnyKind::Host(_), None) | (AnyKind::Command { .. } | AnyKind::Removal(_), _) => {
                continue;
            }
            (AnyKind::Host(_), Some(Err(why))) => Err(why.to_string()),
            (AnyKind::Host(_), Some(Ok(offer))) => {
                duration_max_us = offer.duration_max_us;
                let unknown = || Err("unknown to the injector: restart the injector".to_owned());
                offer.mechanisms.get(kind.name()).cloned().unwrap_or_else(unknown)
            }
        };
        let (undo, named) = (kind.undo() as i32, capability(kind.capability(), detail));
        announcement.capabilities.push(Capability { undo, duration_max_us, ..named });
    }
    for command in &config.commands {
        let named = capability(COMMAND_CAPABILITY.to_owned(), Ok(command.to_string()));
        announcement.capabilities.push(Capability { undo: UndoClass::Supervised.into(), ..named });
    }
    if !config.commands.is_empty() {
        let detail = Ok("the allowed commands, as checks and load".to_owned());
        announcement.capabilities.push(capability(HELPER_CAPABILITY.to_owned(), detail));
    }
    if let Some(Ok(Offer { pods, .. })) = offer {
        let detail = pods.as_ref().map(|_| String::new()).map_err(String::clone);
        announcement.capabilities.push(capability(PODS_CAPABILITY.to_owned(), detail));
        for OfferedPod { namespace, name, labels, host_network, addresses } in
            pods.unwrap_or_default()
        {
            announcement.pods.push(Pod { namespace, name, labels, host_network, addresses });
        }
    }
    announcement
}

async fn ask_injector(config: &EngineConfig) -> Announcement {
    let socket = config.injector.clone();
    let offer = tokio::task::spawn_blocking(move || ask_offer(&socket)).await;
    announce(config, offer.ok())
}

/// Finds out which faults this host supports and which pods it runs. Returns the result in a watch
/// channel. If host faults are allowed, a background task keeps the result up to date until the
/// channel is closed.
pub(super) async fn start(config: EngineConfig) -> watch::Receiver<Announcement> {
    if !allows_host_faults(&config.allow) {
        return watch::channel(announce(&config, None)).1;
    }
    let (sender, receiver) = watch::channel(ask_injector(&config).await);
    tokio::spawn(async move {
        while tokio::time::timeout(ASK_INTERVAL, sender.closed()).await.is_err() {
            let new = ask_injector(&config).await;
            if *sender.borrow() != new {
                sender.send_replace(new);
            }
        }
    });
    receiver
}
