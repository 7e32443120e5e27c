//! Measures how fast the leader answers another member while a client opens many TLS connections at
//! once.
//!
//! The benchmark opens these connections, and sends the same ClientHello on each. That is cheap for
//! the benchmark, but the leader must compute a signature every time.
//!
//! Meanwhile, the benchmark poses as a follower, using that follower's certificate. Over an
//! existing connection, it repeatedly asks the leader to identify itself, and times each answer.
//! These answers take the same path as raft messages.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use probity_rpc::client::channel;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::peer_client::PeerClient;
use probity_rpc::v1::{IdentifyRequest, ReadRequest};
use rustls::ClientConnection;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::cluster::Cluster;
use crate::stats::{median, percentile, print_table};

type Error = Box<dyn std::error::Error>;

/// The benchmark measures the leader's response time with one request after another. It pauses this
/// long between two requests.
const PAUSE: Duration = Duration::from_millis(5);
/// How long the cluster is idle before each measurement.
const SETTLE: Duration = Duration::from_secs(2);

/// What one round measured.
struct Round {
    /// The times that the leader took to answer a member, sorted, in milliseconds.
    answers_ms: Vec<f64>,
    /// The time until all handshakes were answered, in milliseconds.
    handshakes_ms: f64,
    elections: u64,
}

/// Runs the benchmark for each program. The programs take turns, because the speed of the machine
/// varies.
pub(crate) async fn run(
    programs: &[&Path],
    connections: usize,
    rounds: usize,
) -> Result<(), Error> {
    let mut clusters = Vec::new();
    for program in programs {
        clusters.push((program, Cluster::start_secure(program).await?, Vec::new()));
    }
    for _ in 0..rounds {
        for (_, cluster, measured) in &mut clusters {
            tokio::time::sleep(SETTLE).await;
            measured.push(round(cluster, connections).await?);
        }
    }
    let head =
        ["Program", "Answer p50", "p99", "Longest", "Longest of all", "Handshakes", "Elections"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    for (program, _, measured) in clusters {
        let middle = |value: &dyn Fn(&Round) -> f64| {
            median(&mut measured.iter().map(value).collect::<Vec<_>>())
        };
        let worst = measured.iter().map(|r| percentile(&r.answers_ms, 100.0)).fold(0.0, f64::max);
        rows.push(vec![
            program.display().to_string(),
            format!("{:.1} ms", middle(&|r| percentile(&r.answers_ms, 50.0))),
            format!("{:.1} ms", middle(&|r| percentile(&r.answers_ms, 99.0))),
            format!("{:.1} ms", middle(&|r| percentile(&r.answers_ms, 100.0))),
            format!("{worst:.1} ms"),
            format!("{:.0} ms", middle(&|r| r.handshakes_ms)),
            measured.iter().map(|r| r.elections).sum::<u64>().to_string(),
        ]);
    }
    println!("{connections} connections at once, {rounds} rounds; medians of the rounds:");
    print_table(&rows);
    Ok(())
}

async fn round(cluster: &Cluster, connections: usize) -> Result<Round, Error> {
    let leader = cluster.leader().await?;
    let address = cluster.servers[leader].clone();
    let member =
        cluster.tls(&format!("c{}", (leader + 1) % 3 + 1)).ok_or("the cluster has no TLS")?;
    let hello = client_hello(&member)?;
    let term = term(cluster).await?;
    let stop = Arc::new(AtomicBool::new(false));
    // The identity requests need their own thread, or they would wait for this client's other work.
    let (to, stopped) = (address.clone(), stop.clone());
    let questions = std::thread::spawn(move || ask_until(&to, &member, &stopped));
    tokio::time::sleep(Duration::from_millis(200)).await;
    let began = Instant::now();
    let mut all = tokio::task::JoinSet::new();
    for _ in 0..connections {
        let (address, hello) = (address.clone(), hello.clone());
        all.spawn(async move {
            let mut stream = TcpStream::connect(address).await?;
            stream.write_all(&hello).await?;
            stream.read_exact(&mut [0]).await?;
            Ok::<_, std::io::Error>(stream)
        });
    }
    let held = all.join_all().await;
    let handshakes_ms = began.elapsed().as_secs_f64() * 1e3;
    stop.store(true, Ordering::Relaxed);
    let answers_ms = questions.join().map_err(|_| "the questions failed")??;
    let refused = held.iter().filter(|stream| stream.is_err()).count();
    if refused > 0 {
        return Err(format!("{refused} of {connections} connections were refused").into());
    }
    let elections = self::term(cluster).await? - term;
    Ok(Round { answers_ms, handshakes_ms, elections })
}

/// The first message of a handshake, which can be repeated on other connections.
fn client_hello(tls: &TlsFiles) -> Result<Vec<u8>, Error> {
    let mut config = tls.client()?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    let name = ServerName::try_from("127.0.0.1")?;
    let mut hello = Vec::new();
    ClientConnection::new(Arc::new(config), name)?.write_tls(&mut hello)?;
    Ok(hello)
}

/// Asks a coordinator for its identity repeatedly, until `stop` is set. Returns the sorted response
/// times in milliseconds.
fn ask_until(address: &str, tls: &TlsFiles, stop: &AtomicBool) -> Result<Vec<f64>, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|e| e.to_string())?.block_on(async {
        let channel = channel(address, Some(tls)).map_err(|e| e.to_string())?;
        let mut client = PeerClient::new(channel);
        let mut times = Vec::new();
        // The first request opens the connection, so it does not count.
        client.identify(IdentifyRequest::default()).await.map_err(|e| e.to_string())?;
        while !stop.load(Ordering::Relaxed) {
            let began = Instant::now();
            client.identify(IdentifyRequest::default()).await.map_err(|e| e.to_string())?;
            times.push(began.elapsed().as_secs_f64() * 1e3);
            tokio::time::sleep(PAUSE).await;
        }
        times.sort_by(f64::total_cmp);
        Ok(times)
    })
}

/// The term of the cluster, which grows with each election.
async fn term(cluster: &Cluster) -> Result<u64, Error> {
    let request = ReadRequest { path: "/api/v1/status".to_owned(), stale: false };
    let reply = cluster.operator().read(async |mut c| c.read(request.clone()).await).await?;
    let status: serde_json::Value = serde_json::from_str(&reply.json)?;
    status["term"].as_u64().ok_or_else(|| format!("the status has no term: {status}").into())
}
