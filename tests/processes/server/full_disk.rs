//! `up` on a disk that fills up. Mounting one needs root.

use super::up::Up;
use crate::harness::small::SmallDisk;
use crate::harness::{Recorder, free_ports, wait_for};

#[test]
fn up_pages_about_its_full_disk_before_it_stops() {
    let up = Up::new();
    let Some(disk) = SmallDisk::mount(&up.path("data"), "32m") else { return };
    let pager = Recorder::start();
    let resources = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: web}}\n\
         spec: {{interval: 100ms, timeout: 90ms, target: '127.0.0.1:{}', tcp: {{}}, \
         alerts: [{{downFor: 1h}}]}}\n---\n\
         apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: pager}}\n\
         spec: {{webhook: {{url: 'http://{}/'}}}}\n---\n\
         apiVersion: probity/v1\nkind: Route\nmetadata: {{name: all}}\n\
         spec: {{receivers: [pager]}}\n",
        free_ports(1)[0],
        pager.address
    );
    up.write("resources/a.yaml", &resources);
    let server = up.start(&[]);

    disk.fill();

    // Files that have room left in them take some more writes. Without an end, a minute passes.
    let is_notified =
        || pager.bodies().iter().any(|body| body.to_string().contains("is full; outages"));
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(120);
    while !is_notified() && std::time::Instant::now() < deadline {
        std::thread::sleep(std::time::Duration::from_millis(200));
    }
    wait_for("the page", || is_notified().then_some(()));
    let stored = std::fs::read(up.path("data/coordinator/no-quorum")).expect("the stored page");
    assert!(String::from_utf8_lossy(&stored).contains("pager"), "{}", server.log());
}

#[test]
fn low_disk_space_is_a_ticket_until_space_is_freed() {
    let up = Up::new();
    let Some(_disk) = SmallDisk::mount(&up.path("data"), "128m") else { return };
    let _server = up.start(&[]);
    let client = up.admin();
    let disk = nix::sys::statvfs::statvfs(&up.path("data")).expect("a file system");
    let free_bytes = disk.blocks_available() as usize * disk.fragment_size() as usize;
    let warns = |status: &serde_json::Value| status["degraded"].to_string().contains("almost full");

    up.write("data/ballast", &"x".repeat(free_bytes - (10 << 20)));
    client.wait_json("the warning", &["status"], warns);
    client.wait_json("the ticket", &["get", "alerts"], |all| {
        all.to_string().contains("disk-space-low")
    });

    up.write("data/ballast", "");
    client.wait_json("the end of the warning", &["status"], |status| !warns(status));
}
