//! Each command that runs probes survives large answers in a real cgroup of 128 MiB.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;

use crate::harness::cgroup::Cgroup;
use crate::harness::{
    Client, Cluster, Server, answers_text, free_ports, inside, probity, wait_for,
};

/// Answers each request with `part`, `count` times. Returns the URL.
fn serve(part: String, count: usize) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let url = format!("http://{}/", listener.local_addr().expect("its address"));
    let head = format!("HTTP/1.0 200 OK\r\ncontent-length: {}\r\n\r\n", part.len() * count);
    let answer = Arc::new((head, part));
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let answer = answer.clone();
            std::thread::spawn(move || {
                let _ = stream.read(&mut [0; 4_096]);
                stream.write_all(answer.0.as_bytes())?;
                (0..count).try_for_each(|_| stream.write_all(answer.1.as_bytes()))
            });
        }
    });
    url
}

fn serve_megabytes(count: usize) -> String {
    serve("x".repeat(1_000_000), count)
}

fn start(cgroup: &Cgroup, dir: &Path, arguments: &str) -> Server {
    let mut command = inside(cgroup.shell(), &probity(&Vec::from_iter(arguments.split(' '))));
    command.current_dir(dir);
    Server::spawn(command, &dir.join("limited.log"))
}

fn assert_survives(server: &mut Server, client: &Client, dir: &Path) {
    // These 2.4 MB take 200 MB once they are parsed.
    let objects = serve(format!("[{}1]", r#"{"a":0},"#.repeat(300_000)), 1);
    let probes = [
        ("one", serve_megabytes(90), "contains: x", "/missed/overloaded"),
        ("two", serve_megabytes(90), "contains: x", "/missed/overloaded"),
        ("json", objects, "jsonPath: '$[0].a', equals: 0", "/missed/overloaded"),
        ("small", serve("x".to_owned(), 1), "contains: x", "/good"),
    ];
    for (name, url, assertion, _) in &probes {
        let text = format!(
            "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {name}}}\nspec:\n  target: \
             {url}\n  interval: 2s\n  http: {{maxBodyBytes: 100MiB, expect: {{body: \
             [{{{assertion}}}]}}}}"
        );
        client.apply(dir, &text);
    }
    for (name, .., count) in probes {
        wait_for(&format!("{count} of {name}"), || {
            assert_eq!(server.ended(), None, "{}", server.log());
            let probe = client.json(&["get", "probe", name])?;
            probe["status"]["runs"].pointer(count)?.as_u64().filter(|runs| *runs >= 3)
        });
    }
}

#[test]
fn prober_survives() {
    let Some(cgroup) = Cgroup::create("probity-prober", "128M") else { return };
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);

    let mut prober = cluster.spawn("p", inside(cgroup.shell(), &cluster.prober_command("p", "")));

    assert_survives(&mut prober, &cluster.client, dir.path());
}

#[test]
fn up_survives() {
    let Some(cgroup) = Cgroup::create("probity-up", "128M") else { return };
    let (dir, ports) = (tempfile::tempdir().expect("a directory"), free_ports(2));
    let client = Client { server: format!("127.0.0.1:{}", ports[1]), tls_dir: None };

    let arguments = format!("up --http-port {} --grpc-port {}", ports[0], ports[1]);
    let mut up = start(&cgroup, dir.path(), &arguments);

    client.wait_json("a leader", &["status"], |status| status["leader"].is_object());
    assert_survives(&mut up, &client, dir.path());
}

#[test]
fn blackbox_survives() {
    let Some(cgroup) = Cgroup::create("probity-blackbox", "128M") else { return };
    let (dir, port) = (tempfile::tempdir().expect("a directory"), free_ports(1)[0]);
    let modules = "modules: {m: {prober: http, http: {fail_if_body_not_matches_regexp: [x]}}}";
    std::fs::write(dir.path().join("blackbox.yml"), modules).expect("a file");
    let arguments = format!("blackbox --web.listen-address=127.0.0.1:{port}");
    let _exporter = start(&cgroup, dir.path(), &arguments);
    let probe = |megabytes| {
        let path = format!("/probe?module=m&debug=true&target={}", serve_megabytes(megabytes));
        wait_for("an answer", || answers_text(port, &path))
    };

    std::thread::scope(|threads| {
        for thread in [60; 4].map(|megabytes| threads.spawn(move || probe(megabytes))) {
            let answer = thread.join().expect("an answer");
            assert!(answer.contains("need more than 16777216 bytes"), "{answer}");
        }
    });

    assert!(probe(8).contains("\nprobe_success 1"));
}
