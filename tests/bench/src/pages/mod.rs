//! Measures the web pages of a large cluster: how long a page takes to arrive, and its compressed
//! size. The leader also sends live updates to every open page. The benchmark measures the leader's
//! processor time per update and viewer.
//!
//! A page needs no script, so the browser can paint it as soon as it arrives. No request here gets
//! a cached page: the coordinator shares a rendered page only among simultaneous requests.

pub(crate) mod system;

use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::try_join_all;
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;

use crate::stats::{cpu_seconds, median, percentile, print_table};
use system::{Error, FAILING, System, probe_name};

const REQUESTS_PER_PAGE: usize = 20;
const ROUNDS: usize = 4;
/// How long viewers watch a page. This is long enough for five page updates, and for one report
/// from each prober.
const WATCH_TIME: Duration = Duration::from_secs(10);

pub(crate) async fn run(probity: &Path, probes: usize, viewers: usize) -> Result<(), Error> {
    let (probes, viewers) = (probes.max(2 * FAILING), viewers.max(1));
    let system = System::start(probity, probes).await?;
    println!("{probes} probes, {FAILING} of them down; leader at http://{}/\n", system.address);
    let probe_path = |i: usize| {
        let (namespace, name) = probe_name(i % probes);
        format!("/probes/{namespace}/{name}")
    };
    let mut rows = vec![cells(["first paint", "median ms", "slowest ms", "packed kB"])];
    for path in ["/", "/?q=service-17", "/probes", &probe_path(0), "/incidents", "/fleet"] {
        let mut loads = Vec::new();
        for _ in 0..REQUESTS_PER_PAGE {
            loads.push(load(&system, path).await?);
        }
        rows.push(load_row(path, &loads));
    }
    let together = try_join_all((0..viewers).map(|_| load(&system, "/"))).await?;
    rows.push(load_row(&format!("/, {viewers} viewers at once"), &together));
    rows.push(cells(["target for /", "100", "", "30"]));
    print_table(&rows);

    println!();
    measure_updates(&system, (0..viewers).map(probe_path).collect()).await
}

/// Measures the leader's processor time per page update. The leader's other work varies over time,
/// so the benchmark alternates between periods with and without viewers.
async fn measure_updates(system: &System, probe_paths: Vec<String>) -> Result<(), Error> {
    let header = format!("{} viewers", probe_paths.len());
    let loads = [
        ("no viewer", Vec::new()),
        ("all on the overview", vec!["/".to_owned(); probe_paths.len()]),
        ("each on another probe", probe_paths),
    ];
    let (mut spent_s, mut updates) = ([0.0; 3], [0; 3]);
    tokio::time::sleep(WATCH_TIME).await;
    for _ in 0..ROUNDS {
        for (place, (_, paths)) in loads.iter().enumerate() {
            let before = cpu_seconds(system.pid);
            let watching = try_join_all(paths.iter().map(|path| count_updates(system, path)));
            let (counts, ()) = tokio::join!(watching, tokio::time::sleep(WATCH_TIME));
            updates[place] += counts?.iter().sum::<usize>();
            spent_s[place] += cpu_seconds(system.pid) - before;
        }
    }
    let mut rows = vec![cells([&header, "updates", "processor s", "more ms for each update"])];
    for (((name, _), own_s), updates) in loads.iter().zip(spent_s).zip(updates) {
        let each = format!("{:.2}", (own_s - spent_s[0]) * 1e3 / updates.max(1) as f64);
        rows.push(cells([name, &updates.to_string(), &format!("{own_s:.2}"), &each]));
    }
    rows.push(cells(["target", "", "", "1"]));
    print_table(&rows);
    Ok(())
}

fn cells(texts: [&str; 4]) -> Vec<String> {
    texts.map(str::to_owned).into()
}

fn load_row(name: &str, loads: &[(f64, f64)]) -> Vec<String> {
    let (mut times, mut sizes): (Vec<f64>, Vec<f64>) = loads.iter().copied().unzip();
    let numbers = [median(&mut times), percentile(&times, 100.0), median(&mut sizes)];
    std::iter::once(name.to_owned()).chain(numbers.map(|number| format!("{number:.1}"))).collect()
}

/// Asks for a path on a new connection, as a browser does.
async fn request(system: &System, path: &str, accept: &str) -> Result<Incoming, Error> {
    let stream = TokioIo::new(TcpStream::connect(&system.address).await?);
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
    tokio::spawn(connection);
    let request = http::Request::get(path).header("host", &system.address);
    let request = request.header("accept", accept).header("accept-encoding", "gzip");
    let response = sender.send_request(request.body(Empty::<Bytes>::new())?).await?;
    if !response.status().is_success() {
        return Err(format!("{path} answered {}", response.status()).into());
    }
    Ok(response.into_body())
}

/// Downloads a web page. Returns the download time in milliseconds and the size in kilobytes.
async fn load(system: &System, path: &str) -> Result<(f64, f64), Error> {
    let began = Instant::now();
    let page = request(system, path, "text/html").await?.collect().await?.to_bytes();
    Ok((began.elapsed().as_secs_f64() * 1e3, page.len() as f64 / 1e3))
}

/// Watches a page. Returns how many complete updates arrived.
async fn count_updates(system: &System, path: &str) -> Result<usize, Error> {
    let end = tokio::time::Instant::now() + WATCH_TIME;
    let mut body = request(system, path, "text/event-stream").await?;
    let mut events = flate2::write::GzDecoder::new(Vec::new());
    while let Ok(frame) = tokio::time::timeout_at(end, body.frame()).await {
        events.write_all(&frame.ok_or("the updates ended")??.into_data().unwrap_or_default())?;
    }
    events.flush()?;
    Ok(String::from_utf8_lossy(events.get_ref()).matches("</html>\n\n").count())
}
