//! Tests what a fault leaves in a connection that was open: no end may wait for ever.

use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};

use nix::sys::signal::{Signal, kill};

use crate::harness::PATIENCE;
use crate::host::sh;
use crate::site::{Site, on_site};

fn dial(address: &str) -> TcpStream {
    TcpStream::connect(address).expect("a connection")
}

fn listen(site: &Site) -> TcpListener {
    site.on_server(|| TcpListener::bind("[::]:5432").expect("a free port"))
}

fn read(mut stream: &TcpStream) -> Result<usize, ErrorKind> {
    stream.set_read_timeout(Some(PATIENCE)).expect("a socket");
    stream.read(&mut [0]).map_err(|error| error.kind())
}

#[test]
fn reject_resets_both_ends_whichever_sends() {
    on_site(|site| {
        let listener = listen(site);
        sh("nft 'add table nat
            add chain nat pre { type nat hook prerouting priority -100; }
            add chain nat post { type nat hook postrouting priority 100; }
            add rule nat pre ip daddr 10.96.0.1 dnat to 10.1.0.2
            add rule nat post ct status dnat masquerade'");
        let ways: [(&str, &dyn Fn() -> TcpStream); 4] = [
            ("direct", &|| dial("10.1.0.2:5432")),
            ("IPv6", &|| dial("[fd00:1::2]:5432")),
            ("forwarded", &|| site.on_client(|| dial("10.1.0.2:5432"))),
            ("translated", &|| site.on_client(|| dial("10.96.0.1:5432"))),
        ];
        let mut pairs = Vec::new();
        for (way, open) in ways {
            for (sender, bytes) in [(0, 1), (1, 1), (1, 12_000)] {
                pairs.push((way, sender, bytes, [open(), listener.accept().expect("a client").0]));
            }
        }

        let effect = site.during("network.reject --to 10.1.0.2,[fd00:1::2]:5432", || {
            for (way, sender, bytes, ends) in &pairs {
                (&ends[*sender]).write_all(&vec![1; *bytes]).expect("room in the buffer");
                let both = [Err(ErrorKind::ConnectionReset); 2];
                assert_eq!(ends.each_ref().map(read), both, "{way}: {bytes} bytes from {sender}");
            }
        });

        let words: Vec<&str> = effect.split(' ').collect();
        assert_eq!(words[1], words[3], "all packets are rejected: {effect}");
    });
}

#[test]
fn answer_that_is_sent_during_a_fault_arrives_after_it() {
    on_site(|site| {
        let listener = listen(site);
        for fault in [
            "network.partition",
            "network.loss --percent 100%",
            "network.latency --delay 1m",
            "network.reorder --percent 100% --delay 1m",
            "network.bandwidth --rate 8bit",
            "network.duplicate --percent 100%",
            "network.corrupt --percent 100%",
            "http.abort",
            "tls.stalled",
        ] {
            let client = dial("10.1.0.2:5432");
            let mut server = listener.accept().expect("a client").0;

            site.during(&format!("{fault} --to 10.1.0.2:5432"), || {
                server.write_all(b"rows").expect("room in the buffer");
            });

            assert_eq!(read(&client), Ok(1), "{fault}");
        }
    });
}

#[test]
fn client_of_a_faults_proxy_learns_of_its_end() {
    on_site(|site| {
        for signal in [Signal::SIGINT, Signal::SIGKILL] {
            for fault in ["tls.stalled", "http.latency --delay 1m"] {
                let running = site.inject(&format!("{fault} --to 10.1.0.2:8080"));
                let mut client = dial("10.1.0.2:8080");
                client.write_all(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n").expect("it is sent");
                // A client that still waits for the acknowledgement would send again.
                std::thread::sleep(std::time::Duration::from_millis(300));

                kill(running.owner(), signal).expect("it runs");
                running.finish();

                assert_ne!(read(&client), Err(ErrorKind::WouldBlock), "{fault}, {signal}");
            }
        }
    });
}
