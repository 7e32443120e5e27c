//! The same tests for the calls of this system, and for the portable ones.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use nix::errno::Errno;

/// Repeats a call on a non-blocking socket until it works.
fn retry<T>(mut call: impl FnMut() -> io::Result<T>) -> T {
    let pause = |_: &io::Error| std::thread::sleep(Duration::from_millis(10));
    (0..6_000).find_map(|_| call().inspect_err(pause).ok()).expect("the socket gets ready")
}

macro_rules! tests_of {
    ($os:path) => {
        use $os as os;

        use super::*;

        #[test]
        fn sockets_carry_data_and_never_block() {
            let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
            let listener = os::open_tcp(any).expect("a socket");
            listener.bind(&any.into()).and_then(|()| listener.listen(1)).expect("a port");
            let address = listener.local_addr().expect("bound").as_socket().expect("an address");
            let mut client = os::open_tcp(address).expect("a socket");

            let sent = os::connect_and_send(&client, address, b"x").expect("a connection");
            let mut server = retry(|| os::accept(&listener));
            retry(|| client.write_all(&b"x"[sent..]));

            let received = match os::open_pipe(1 << 16, 1 << 12) {
                Ok((_read, write)) => retry(|| os::splice(&server, &write, 2)),
                Err(_) => retry(|| server.read(&mut [0; 2])),
            };
            assert_eq!(received, 1);
            assert_eq!(server.read(&mut [0]).map_err(|e| e.kind()), Err(io::ErrorKind::WouldBlock));
            assert!(server.tcp_nodelay().expect("the option"));
        }

        #[test]
        fn unknown_interface_is_an_error_of_this_host() {
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
            let socket = os::open_tcp(address).expect("a socket");
            let error = os::bind_interface(&socket, "none0", address.ip()).expect_err("unknown");
            assert_eq!(error.raw_os_error(), Some(Errno::ENODEV as i32));
        }

        #[test]
        fn port_is_reserved_only_once() {
            let reserve = |port| Some((port, os::reserve_port(port).ok()?));
            let (port, _held) = (1..100).find_map(reserve).expect("a free number");
            assert!(os::reserve_port(port).is_err());
        }

        #[test]
        fn process_has_a_start_only_while_it_lives() {
            // A small container has no ps.
            if std::path::Path::new("/bin/ps").exists() {
                assert!(os::process_start(std::process::id() as i32).is_some());
            }
            assert_eq!(os::process_start(i32::MAX), None);
            assert_eq!(os::boot_id(), os::boot_id());
        }

        #[tokio::test]
        async fn new_file_ends_the_wait() {
            let dir = tempfile::tempdir().expect("a directory");
            os::check_writable(dir.path()).expect("it is writable");
            os::check_writable(&dir.path().join("none")).expect_err("it is missing");
            let change = os::next_change([dir.path().to_owned()].into());

            std::fs::write(dir.path().join("a.yaml"), "").expect("a file");

            change.await.expect("a change");
        }

        #[tokio::test]
        async fn alarm_is_never_early() {
            let end = Instant::now() + Duration::from_micros(1_500);
            os::Alarm::new().expect("a timer").sleep_until(end).await;
            assert!(Instant::now() >= end);
        }
    };
}

#[cfg(target_os = "linux")]
mod linux {
    tests_of!(crate::linux);
}

mod portable {
    tests_of!(crate::portable);
}
