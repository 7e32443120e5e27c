//! Measures a failover as a client sees it: from killing the leader to the first change that the
//! next leader commits. etcd follows, if it is installed.

use std::path::Path;
use std::time::{Duration, Instant};

use probity_rpc::client::Operator;
use tokio::task::JoinSet;

use crate::cluster::{self, Cluster};
use crate::etcd::{self, Etcd};
use crate::network::{Kind, Network};
use crate::stats::{median, percentile};

type Error = Box<dyn std::error::Error>;

/// The pause between two kills, in which the killed member restarts and catches up.
const SETTLE: Duration = Duration::from_secs(2);
const WIDE_SETTLE: Duration = Duration::from_secs(15);
const PATIENCE: Duration = Duration::from_secs(60);
/// The pause of Probity's client between two tries.
const RETRY_EVERY: Duration = Duration::from_millis(100);

pub(crate) async fn run(probity: &Path, network: Kind, kills: usize) -> Result<(), Error> {
    let network = Network::start(network)?;
    let settle = if network.is_wide() { WIDE_SETTLE } else { SETTLE };
    let mut cluster = Cluster::start_on(probity, &network)?;
    measure("probity", kills, settle, async || kill_ours(&mut cluster).await).await?;
    drop(cluster);
    if let Some(mut etcd) = Etcd::start(&network).await? {
        measure("etcd", kills, settle, async || kill_theirs(&mut etcd).await).await?;
    }
    Ok(())
}

async fn measure(
    system: &str,
    kills: usize,
    settle: Duration,
    mut kill: impl AsyncFnMut() -> Result<Duration, Error>,
) -> Result<(), Error> {
    let mut seconds = Vec::new();
    for n in 1..=kills {
        tokio::time::sleep(settle).await;
        let took = kill().await?.as_secs_f64();
        println!("kill {n:>3}: {took:.3} s");
        seconds.push(took);
    }
    let median_s = median(&mut seconds);
    println!(
        "{system}, {kills} kills of the leader: first commit under the next leader after \
         {median_s:.3} s (median), {:.3} s (p90), {:.3} s (worst)",
        percentile(&seconds, 90.0),
        percentile(&seconds, 100.0)
    );
    Ok(())
}

async fn kill_ours(cluster: &mut Cluster) -> Result<Duration, Error> {
    let leader = cluster.leader().await?;
    let mut others = cluster.servers.clone();
    others.remove(leader);
    let mut client = Operator::new(others, cluster.tls("me"), PATIENCE);
    cluster.kill(leader)?;
    let began = Instant::now();
    cluster::change(&mut client, "after".to_owned(), rand::random(), 256).await?;
    let took = began.elapsed();
    cluster.restart(leader)?;
    Ok(took)
}

/// A write that etcd has forwarded to the dead leader hangs for seconds, so the tries overlap.
async fn kill_theirs(etcd: &mut Etcd) -> Result<Duration, Error> {
    let leader = etcd.leader().await?;
    let others = [etcd.channel((leader + 1) % 3)?, etcd.channel((leader + 2) % 3)?];
    etcd.members[leader].0.kill()?;
    etcd.members[leader].0.wait()?;
    let began = Instant::now();
    let mut tries = JoinSet::new();
    for mut channel in others.into_iter().cycle().take_while(|_| began.elapsed() < PATIENCE) {
        tries.spawn(async move {
            etcd::put(&mut channel, b"after".to_vec(), vec![0; 256]).await.map(|()| began.elapsed())
        });
        tokio::time::sleep(RETRY_EVERY).await;
        if let Some(took) = std::iter::from_fn(|| tries.try_join_next()).flatten().flatten().min() {
            etcd.members[leader] = etcd.spawn(leader)?;
            return Ok(took);
        }
    }
    Err("etcd elected no leader".into())
}
