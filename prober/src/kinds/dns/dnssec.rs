//! Validates an answer with DNSSEC (RFC 4035), starting from the trust anchors. All keys and
//! delegations are queried from the same server as the answer.

use std::pin::Pin;
use std::sync::Arc;

use futures_util::{Stream, StreamExt, stream};
use hickory_proto::dnssec::{Algorithm, Proof, PublicKeyBuf, TrustAnchors};
use hickory_proto::op::{DnsRequest, DnsRequestOptions, DnsResponse, Message, Query};
use hickory_proto::rr::{LowerName, Name, Record, RecordType};
use hickory_resolver::net::dnssec::DnssecDnsHandle;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::xfer::DnsHandle;
use hickory_resolver::net::{DnsError, NetError};
use probity_proto::v1::{
    DnsCheck, DnsTransport, DnssecAnchor, DnssecValidation, NetOptions, Reason,
};
use probity_resources::record_type_name;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};

use super::anchored::proven_keys;
use super::answer::{Answer, ReceivedMessage, read};
use super::links;
use super::transport::{
    ALPN_HTTPS, Server, exchange_udp, https, name_of, receive_framed, send_framed, unsupported,
};
use crate::net;
use crate::net::tls::ExtraTls;
use crate::run::work::WorkClock;
use crate::run::{Attempt, Failure};

/// Receive buffer for UDP answers, which contain large signatures and keys.
const DATAGRAM_BYTES: usize = 4_096;
/// The validator calls itself twice for each delegation, so this allows nine of them. A zone can
/// make it loop up to the limit, and its default of 26 overflows the stack of an unoptimised build.
const DEPTH_MAX: usize = 20;

/// Sends the validator's queries to one server, over the transport of the run. Each query uses a
/// new connection.
#[derive(Clone)]
struct Querier {
    server: Server,
    net: Arc<NetOptions>,
    /// The TLS settings for connecting to the DNS server. `None` if the transport does not use TLS.
    tls: Option<ExtraTls>,
    /// Adds up the processor time that the HTTPS connections to the DNS server use. This time
    /// counts as work of the run.
    work: WorkClock,
}

impl Querier {
    async fn query_server(self, request: DnsRequest) -> Result<DnsResponse, NetError> {
        let mut query: Message = (*request).clone();
        // Answers over HTTPS may come from caches, which expect the id 0 (RFC 8484, section 4.1).
        query.metadata.id =
            if self.server.transport == DnsTransport::Https { 0 } else { rand::random() };
        let bytes = query.to_vec()?;
        let answer = self.exchange(bytes, &query).await?;
        match read(&answer, &query) {
            ReceivedMessage::Ours(answer) => {
                let Answer { message, .. } = *answer;
                Ok(DnsResponse::from_message(message)?)
            }
            ReceivedMessage::Foreign => {
                Err(NetError::from("the server sent an answer to another query".to_owned()))
            }
            ReceivedMessage::Malformed(e) => Err(NetError::from(e)),
        }
    }

    async fn exchange(&self, bytes: Vec<u8>, query: &Message) -> Result<Vec<u8>, NetError> {
        let address = self.server.address;
        if self.server.transport == DnsTransport::Udp {
            let socket = net::udp_socket(&self.net, address).await?;
            let answer = exchange_udp(&socket, &bytes, query, DATAGRAM_BYTES, &mut 0)
                .await
                .map_err(|t| NetError::from(t.into_failure(address).message))?;
            if !answer.message.metadata.truncation {
                return Ok(answer.message.to_vec()?);
            }
        }
        let stream = net::tcp(&self.net, address).await?;
        let Some(tls) = &self.tls else { return Ok(exchange_framed(stream, &bytes).await?) };
        let stream = tls.over(stream).await?;
        if self.server.transport == DnsTransport::Https {
            let (body, _) = https(stream, &self.server, bytes, &self.work, |_| {})
                .await
                .map_err(|f| NetError::from(f.message))?;
            return Ok(body.to_vec());
        }
        Ok(exchange_framed(stream, &bytes).await?)
    }
}

async fn exchange_framed(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    bytes: &[u8],
) -> std::io::Result<Vec<u8>> {
    send_framed(&mut stream, bytes).await?;
    let length = stream.read_u16().await?;
    receive_framed(&mut stream, length).await
}

impl DnsHandle for Querier {
    type Response = Pin<Box<dyn Stream<Item = Result<DnsResponse, NetError>> + Send>>;
    type Runtime = TokioRuntimeProvider;

    fn send(&self, request: DnsRequest) -> Self::Response {
        Box::pin(stream::once(self.clone().query_server(request)))
    }
}

/// Validates the answer with DNSSEC. Succeeds only if all its records are secure. If the answer has
/// no records, the proof of non-existence must be secure.
pub(super) async fn validate(
    attempt: &mut Attempt<'_>,
    server: &Server,
    check: &DnsCheck,
    query: &Message,
    answer: &Message,
    validation: &DnssecValidation,
) -> Result<(), Failure> {
    let options = check.tls.clone().unwrap_or_default();
    let tls = match server.transport {
        DnsTransport::Tls => Some(attempt.extra_tls(&server.host, &options, &[]).await?),
        DnsTransport::Https => Some(attempt.extra_tls(&server.host, &options, ALPN_HTTPS).await?),
        DnsTransport::Udp | DnsTransport::Tcp => None,
    };
    let querier = Querier {
        server: server.clone(),
        net: Arc::new(attempt.net.clone()),
        tls,
        work: attempt.own_work.clock.clone(),
    };
    let Some(first) = query.queries.first() else { return Ok(()) };
    let questions = links::questions(first, answer)
        .ok_or_else(|| bogus(&format!("it has more than {} aliases", links::ALIASES_MAX)))?;
    let anchors = with_zone_keys(&querier, &validation.anchors, &questions).await?;
    let handle = DnssecDnsHandle::with_trust_anchor(querier, Arc::new(anchors));
    let mut proofs = Vec::new();
    for question in questions {
        proofs.push(weakest_record(&handle, question).await?);
    }
    let weakest = proofs.into_iter().min_by_key(|(proof, _)| trust_rank(*proof));
    let (proof, why) = weakest.unwrap_or((Proof::Indeterminate, String::new()));
    attempt.fact("dns.dnssec", proof.to_string().to_lowercase());
    match proof {
        Proof::Secure => Ok(()),
        Proof::Bogus => Err(bogus(&why)),
        Proof::Insecure | Proof::Indeterminate => Err(Failure::new(Reason::DnssecInsecure, why)),
    }
}

fn bogus(why: &str) -> Failure {
    Failure::new(Reason::DnssecBogus, format!("the answer cannot be validated: {why}"))
}

/// Validates the answer to one question. Returns its weakest proof, and why that is not secure.
async fn weakest_record(
    handle: &DnssecDnsHandle<Querier>,
    question: Query,
) -> Result<(Proof, String), Failure> {
    let mut options = DnsRequestOptions::default();
    options.max_request_depth = DEPTH_MAX;
    let response = match handle.lookup(question.clone(), options).next().await {
        Some(Ok(response))
            if links::is_nsec_wildcard(&question, &response)
                && !links::is_proven_wildcard(&question, &response) =>
        {
            return Err(bogus("it comes from a wildcard, although a closer name may exist"));
        }
        Some(Ok(response)) => response,
        Some(Err(NetError::Dns(DnsError::Nsec { response, .. })))
            if links::is_proven_wildcard(&question, &response) =>
        {
            *response
        }
        Some(Err(NetError::Dns(DnsError::Nsec { proof: Proof::Insecure, .. }))) => {
            let message = "the NSEC3 records prove nothing: they have more than 100 iterations, or \
                           opt out (RFC 9276)";
            return Ok((Proof::Insecure, message.to_owned()));
        }
        Some(Err(e)) => return Err(bogus(&e.to_string())),
        None => return Err(bogus("no answer")),
    };
    let records =
        if response.answers.is_empty() { &response.authorities } else { &response.answers };
    let signed = records.iter().filter(|r| r.record_type() != RecordType::RRSIG);
    let name = |r: &Record| format!("{} {}", r.name, record_type_name(r.record_type().into()));
    let weakest = signed.min_by_key(|r| trust_rank(r.proof));
    let asked = question.name();
    let (proof, record) =
        weakest.map_or((Proof::Indeterminate, asked.to_string()), |r| (r.proof, name(r)));
    Ok(match proof {
        Proof::Secure if links::rests_on_opt_out(asked, &response) => (
            Proof::Insecure,
            format!("the NSEC3 record for {asked} opts out, so an unsigned zone may exist there"),
        ),
        Proof::Secure => (proof, String::new()),
        Proof::Bogus => (proof, format!("the signatures of {record} are invalid")),
        Proof::Insecure | Proof::Indeterminate => (
            proof,
            format!(
                "{record} is not signed by a chain from the trust anchor, or only with an \
                 algorithm that the prober lacks, such as Ed448"
            ),
        ),
    })
}

fn trust_rank(proof: Proof) -> u8 {
    match proof {
        Proof::Bogus => 0,
        Proof::Indeterminate => 1,
        Proof::Insecure => 2,
        Proof::Secure => 3,
    }
}

/// Returns the trust anchors, extended by the zone keys that these anchors have signed.
async fn with_zone_keys(
    querier: &Querier,
    configured: &[DnssecAnchor],
    questions: &[Query],
) -> Result<TrustAnchors, Failure> {
    let mut anchors = anchors(configured)?;
    let mut zones = configured
        .iter()
        .map(|anchor| name_of(&anchor.zone))
        .collect::<Result<Vec<Name>, Failure>>()?;
    zones.sort();
    zones.dedup();
    // The root has no parent, so the validator needs no extra keys there.
    zones.retain(|zone| !zone.is_root() && questions.iter().any(|q| zone.zone_of(q.name())));
    for zone in zones {
        let query = Query::query(zone.clone(), RecordType::DNSKEY);
        let mut options = DnsRequestOptions::default();
        (options.use_edns, options.edns_set_dnssec_ok) = (true, true);
        // If this query fails, the validator's own query fails too, and reports the reason.
        let Ok(response) =
            querier.clone().query_server(DnsRequest::from_query(query, options)).await
        else {
            continue;
        };
        let now_s = jiff::Timestamp::now().as_second() as u32;
        let proven = proven_keys(&zone, &response.answers, &anchors, now_s);
        for key in proven {
            anchors.insert_with_name(key.public_key(), LowerName::from(&zone));
        }
    }
    Ok(anchors)
}

/// The configured anchors, or the root's anchors if none are configured.
fn anchors(configured: &[DnssecAnchor]) -> Result<TrustAnchors, Failure> {
    if configured.is_empty() {
        return Ok(TrustAnchors::default());
    }
    let mut anchors = TrustAnchors::empty();
    let algorithm = |anchor: &DnssecAnchor| Algorithm::from_u8(anchor.algorithm as u8);
    for anchor in configured {
        if !algorithm(anchor).is_supported() {
            if configured.iter().any(|a| a.zone == anchor.zone && algorithm(a).is_supported()) {
                continue;
            }
            let (number, zone) = (anchor.algorithm, &anchor.zone);
            return Err(unsupported(format!(
                "the trust anchor of {zone} has algorithm {number}, which this prober lacks"
            )));
        }
        let key = PublicKeyBuf::new(anchor.public_key.clone(), algorithm(anchor));
        anchors.insert_with_name(&key, LowerName::from(name_of(&anchor.zone)?));
    }
    Ok(anchors)
}
