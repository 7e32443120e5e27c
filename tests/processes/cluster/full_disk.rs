//! Tests a disk that is really full: a small file system in memory. Mounting one needs root.
//! Without root, these tests say so and do nothing.

use crate::harness::small::SmallDisk;
use crate::harness::{Client, Cluster, wait_for};

#[test]
fn cluster_keeps_working_when_the_leaders_disk_is_full() {
    let dir = tempfile::tempdir().expect("a directory");
    let mounts: Option<Vec<SmallDisk>> =
        (1..=3).map(|i| SmallDisk::mount(&dir.path().join(format!("c{i}")), "16m")).collect();
    let Some(mounts) = mounts else { return };
    let mut cluster = Cluster::start(dir.path(), 3);
    cluster.write("before");
    let full = cluster.leader();
    let name = format!("c{}", full + 1);
    mounts[full].fill();
    let file = dir.path().join("large.yaml");
    let mut turn = 0;
    wait_for("another leader", || {
        turn += 1;
        // The store cannot compress this text.
        let path: String =
            (0..12_500_u32).map(|n| format!("{:08x}", n.wrapping_mul(2_654_435_761))).collect();
        let url = format!("http://127.0.0.1:9/{turn}{path}");
        let text = format!(
            "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: large}}\nspec: {{webhook: \
             {{url: \"{url}\"}}}}\n"
        );
        std::fs::write(&file, text).expect("a file");
        cluster.client.run(&["apply", "-f", &file.display().to_string()]);
        cluster.server(full).log().contains("the disk is full").then_some(())
    });
    cluster.client.wait_json("another leader", &["status"], |s| {
        s["leader"]["name"].is_string() && s["leader"]["name"] != name.as_str()
    });
    let said = cluster.client.wait_json("the status to show the full disk", &["status"], |s| {
        s["degraded"].to_string().contains("its disk is full")
    });
    assert!(
        said["degraded"]
            .to_string()
            .contains(&format!("member {name} is silent: its disk is full")),
        "{said}"
    );
    cluster.write("without it");

    let alone = Client { server: cluster.address(full), tls_dir: None };
    let read = alone.run(&["status", "--stale", "-o", "json"]);
    assert!(read.out.contains("its disk is full") && read.err.contains("stale: the"), "{read:?}");
    let refused = alone.run(&["halt", "--reason", "refused"]);
    assert!(refused.code == 0 || refused.code == 3, "latched, or refused: {refused:?}");
    let linear = alone.run(&["get", "members"]);
    assert!(
        linear.code == 3 && linear.err.contains("the disk of this coordinator is full"),
        "{linear:?}"
    );

    mounts[full].free();
    cluster.wait_for_members(&["c1", "c2", "c3"]);
    cluster.write("together again");
    cluster.assert_equal(&[0, 1, 2]);
    assert!(
        cluster.servers[full].as_mut().is_some_and(|s| s.ended().is_none()),
        "the coordinator must recover without a restart"
    );
}
