//! A game day's fault on one of the prober's fault proxies. This module adds the fault's toxics,
//! observes their effect, and removes them.

use probity_error::Error;
use probity_host_faults::EffectSeen;
use probity_scenario::Fault;

use super::verify::verify;
use crate::proxy::{ALL_PPM, Effect, Protocol, Proxy, Stream, Toxic};
use crate::toxiproxy::{ManagedProxy, Registry};

/// A fault that is in force on a proxy.
pub(super) struct ProxyFault {
    proxy: String,
    /// The bytes that the proxy had received before the fault.
    bytes_before: u64,
}

fn received_bytes(proxy: &Proxy) -> u64 {
    proxy.traffic(Stream::Upstream).received + proxy.traffic(Stream::Downstream).received
}

impl ProxyFault {
    /// Adds the toxics of a fault to its proxy.
    pub(super) fn apply(
        fault: &Fault,
        proxies: &mut Registry,
        now_us: u64,
    ) -> Result<ProxyFault, String> {
        let name = fault.proxy();
        let proxy = proxies
            .get_mut(name)
            .ok_or_else(|| format!("this host has no fault proxy {name:?}"))?;
        let toxics = toxics(fault, now_us, proxy.protocol());
        proxy.check_fault(&toxics)?;
        let bytes_before = proxy.running().map_or(0, received_bytes);
        proxy.begin_fault(toxics);
        Ok(ProxyFault { proxy: name.to_owned(), bytes_before })
    }

    /// Whether the fault had an effect, and a text that says how much traffic it disturbed.
    pub(super) fn observe(&self, proxies: &Registry) -> Option<(EffectSeen, String)> {
        let proxy = proxies.get(&self.proxy).and_then(ManagedProxy::running)?;
        let disturbed = proxy.disturbed();
        let effect = match disturbed {
            0 if received_bytes(proxy) == self.bytes_before => EffectSeen::NothingMatched,
            0 => EffectSeen::WithoutEffect,
            _ => EffectSeen::Seen,
        };
        let unit = match proxy.local_addr().protocol {
            Protocol::Tcp => "connection",
            Protocol::Udp => "datagram",
        };
        let plural = if disturbed == 1 { "" } else { "s" };
        Some((effect, format!("{disturbed} {unit}{plural} affected")))
    }

    /// Removes the toxics, and verifies that traffic passes.
    pub(super) async fn undo(&self, proxies: &mut Registry) -> Result<String, Error> {
        let gone = || format!("fault proxy {:?} is not running", self.proxy);
        let proxy = proxies.get_mut(&self.proxy).ok_or_else(gone)?;
        proxy.end_fault();
        Ok(verify(proxy.running().ok_or_else(gone)?).await?)
    }
}

/// The toxics that implement a fault. `id` distinguishes them from the toxics of other faults.
fn toxics(fault: &Fault, id: u64, protocol: Protocol) -> Vec<Toxic> {
    let downstream = |effect| vec![Toxic::always(id, Stream::Downstream, effect)];
    match fault {
        Fault::Latency { delay_us, jitter_us, .. } => {
            downstream(Effect::Latency { delay_us: *delay_us, jitter_us: *jitter_us })
        }
        Fault::Cut { .. } => downstream(Effect::Timeout { after_us: Some(0) }),
        Fault::Reset { .. } => downstream(Effect::Reset { after_us: 0, waits_for_data: false }),
        Fault::Bandwidth { rate, .. } => downstream(Effect::Bandwidth { rate: *rate }),
        Fault::Loss { is_upstream, ppm, .. } => {
            let stream = if *is_upstream { Stream::Upstream } else { Stream::Downstream };
            vec![Toxic::always(id, stream, Effect::Loss { ppm: *ppm })]
        }
        Fault::Blackhole { .. } => {
            let effect = match protocol {
                Protocol::Tcp => Effect::Timeout { after_us: None },
                Protocol::Udp => Effect::Loss { ppm: ALL_PPM },
            };
            [Stream::Upstream, Stream::Downstream]
                .map(|stream| Toxic::always(id, stream, effect))
                .to_vec()
        }
    }
}
