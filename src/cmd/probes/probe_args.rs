//! Arguments of `probity probe`: the targets, and the options that all of them share.

mod check;
pub(super) mod credentials;
mod document;
mod http;
mod net;
#[cfg(test)]
mod tests;
mod tls;

use clap::Args;
use probity_prober::oneshot;
use probity_proto::v1::CheckSpec;

use super::probe_files::args::ProbeFilesArgs;
pub(crate) use check::{CheckArgs, CheckFlags};
use credentials::Secrets;

#[derive(Debug, Args)]
#[command(after_help = "Targets:
  https://host/path, http://..., host   HTTP: --expect-status, -H, -d, -L; HTTP/3 with --http 3
  host:port, tcp://host:port            TCP: --send, --expect, --tls, --starttls
  tls://host[:443]                      TLS certificate: --min-days, --pin, --starttls
  dns://server/name?type=AAAA           DNS; dns:///name asks this host's resolver
  ping://host?count=10                  ICMP echo
  trace://host?protocol=tcp&port=443    the path to the host, hop by hop
  udp://host:port                       UDP: --send, --expect
  grpc://host:port/service (grpcs://)   gRPC health: -H
  ws://host/path (wss://)               WebSocket: -H, --send, --expect

Add options to a target as a URL query, such as ?count=10&ttl=32. For ws, use # instead of ?.
Write a space as %20, and a list as [a,b]. Options are shown with defaults or possible values here:
  dns    type=A class=IN transport=udp|tcp|tls|https path=/dns-query recursion=true edns.size=1232
         edns.dnssecOk checkingDisabled dnssec dnssec.anchors=[...] expect.rcodes=[NOERROR]
         expect.flags.aa=true expect.minAnswers=0 expect.answers=[...] expect.maxSize
         expect.sameSerialAs=[...] expect.answer.equals=[...]
         expect.answer, expect.authority and expect.additional each take: .minCount .maxCount
         .equals .contains .hasType .matches .notMatches .ttl.min .ttl.max
  ping   count=1 packetInterval=200ms payloadSize=56 dontFragment ttl=64 tos=0 dscp=ef maxLoss=0%
         maxRtt.min maxRtt.mean maxRtt.p95 maxRtt.max maxJitter noDuplicates noReordering trace
  trace  protocol=icmp|udp|tcp port=443 maxHops=30 queries=3 wait=1s
  tcp    send sendHex expect expectHex
  udp    send sendHex expect
  grpc   expect.status=[SERVING]
  ws     send expect subprotocols=[...] maxMessageBytes=1MiB
Their meaning: run `probity explain probe.spec.KIND`.
KIND is dns, icmp (for ping), icmp.trace, tcp, udp, grpc or websocket.

Examples:
  probity probe https://example.com
  probity probe -f monitoring/ --set host=staging.example.com -o junit
  probity probe example.com:443 dns://127.0.0.53:53/example.com ping://127.0.0.1
  probity probe https://example.com/health --expect-status 200,204 --expect-json '$.status=ok'
  probity probe https://example.com -d @order.json -H 'content-type: text/json' -u me:secret
  probity probe https://example.com -L --compressed --http 2 --max-duration 800ms -o json
  probity probe https://example.com --max-duration connect=50ms --http 3
  probity probe https://shop.example.com --resolve shop.example.com:10.0.0.7 --cacert ca.pem
  probity probe https://example.com --resolver tls://1.1.1.1#cloudflare-dns.com --family prefer4
  probity probe https://example.com -x socks5://127.0.0.1:1080
  probity probe tls://example.com --min-days 14
  probity probe tls://mail.example.com:25 --starttls smtp
  probity probe mail.example.com:25 --send 'EHLO me\\r\\n' --expect '^220'
  probity probe 10.0.0.1:23 --invert
  probity probe 'ping://10.0.0.1?count=10&packetInterval=100ms&maxLoss=10%&maxRtt.p95=20ms'
  probity probe 'trace://example.com?protocol=tcp&port=443'
  probity probe 'dns://1.1.1.1/example.com?type=AAAA&transport=tls&expect.minAnswers=1'
  probity probe dns:///example.com 'dns://9.9.9.9/example.com?type=MX&expect.answer.minCount=1'
  probity probe udp://10.0.0.9:9999 --send ping --expect '(?i)^pong'
  probity probe grpcs://shop.example.com:443/shop.Cart -H 'x-tenant: shop'
  probity probe 'wss://shop.example.com/live#send=hello&expect=welcome'

A run is good, bad (the target failed) or missed (a problem on this host left no valid result).
The output lists the phases of a run, such as connect and tls; their times add up to the total.
Exit codes: 0 all runs were good, 1 a run was not good, 2 invalid arguments or files.")]
pub(crate) struct ProbeArgs {
    /// Targets to probe, in one of the forms below
    #[arg(required_unless_present = "file", value_name = "TARGET")]
    targets: Vec<String>,
    #[command(flatten)]
    pub(crate) files: ProbeFilesArgs,
    #[command(flatten)]
    check: CheckArgs,
    /// Do not verify certificates
    #[arg(short = 'k', long, help_heading = "TLS")]
    insecure: bool,
    /// Number of runs, one per second
    #[arg(
        short = 'c',
        long,
        default_value_t = 1,
        value_parser = clap::value_parser!(u32).range(1..=1_000_000)
    )]
    pub(crate) count: u32,
}

impl ProbeArgs {
    /// Whether the user has chosen the HTTP statuses that are good.
    pub(crate) fn has_status_flag(&self) -> bool {
        self.check.has_status_flag()
    }

    /// Returns the checks to run. The error contains all mistakes.
    pub(crate) fn checks(&self) -> Result<(Vec<CheckSpec>, Secrets), Vec<String>> {
        let CheckFlags { mut options, secrets, .. } =
            self.check.read().map_err(|problem| vec![problem])?;
        options.tls.skip_verify = self.insecure;
        let (checks, wrong): (Vec<_>, Vec<_>) = self
            .targets
            .iter()
            .map(|t| oneshot::parse_target(t, &options))
            .partition(Result::is_ok);
        if wrong.is_empty() {
            Ok((checks.into_iter().filter_map(Result::ok).collect(), secrets))
        } else {
            Err(wrong.into_iter().filter_map(Result::err).collect())
        }
    }
}
