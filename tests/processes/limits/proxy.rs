//! Tests that `probity proxy` serves waiting clients again after it has reached a limit.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use probity_test_support::skip;
use tempfile::TempDir;

use crate::harness::{Server, free_ports, probity, wait_for, with_open_files};

/// How many connections one proxy serves at the same time.
const CONNECTIONS_MAX: usize = 4_096;

/// A proxy process, and the listener of its upstream.
struct Setup {
    proxy: Server,
    address: SocketAddr,
    upstream: TcpListener,
    _dir: TempDir,
}

impl Setup {
    fn start(open_files_max: u32) -> Setup {
        let dir = tempfile::tempdir().expect("a directory");
        let upstream = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = SocketAddr::from(([127, 0, 0, 1], free_ports(1)[0]));
        let to = upstream.local_addr().expect("bound");
        let config = dir.path().join("proxies.json");
        let proxies = serde_json::json!([{"name": "p", "listen": address, "upstream": to}]);
        std::fs::write(&config, proxies.to_string()).expect("a file");
        let mut command = probity(&["proxy", "--listen", "127.0.0.1:0", "--config"]);
        command.arg(config);
        let log = dir.path().join("proxy.log");
        let proxy = Server::spawn(with_open_files(open_files_max, &command), &log);
        wait_for("the proxy", || proxy.log().contains("fault proxy started").then_some(()));
        Setup { proxy, address, upstream, _dir: dir }
    }

    /// Opens a connection through the proxy. Returns the client's socket and the server's socket.
    fn connect(&self) -> (TcpStream, TcpStream) {
        let client = TcpStream::connect(self.address).expect("connects");
        (client, self.upstream.accept().expect("the proxy connects").0)
    }

    /// Returns how many more files the proxy can open. This is the count of unused file descriptor
    /// numbers below `limit`. An inherited descriptor with a higher number does not reduce the
    /// count.
    fn free_descriptors(&self, limit: u32) -> usize {
        let is_free =
            |fd: &u32| std::fs::read_link(format!("/proc/{}/fd/{fd}", self.proxy.id())).is_err();
        (0..limit).filter(is_free).count()
    }

    /// Connects one more client, and checks that it does not reach the upstream. Also checks that
    /// the open connection still works.
    fn connect_beyond_the_limit(
        &self,
        (client, server): &mut (TcpStream, TcpStream),
    ) -> io::Result<TcpStream> {
        let late = TcpStream::connect(self.address);
        // The proxy takes at least one turn for each exchange, so it has seen the new client.
        for _ in 0..3 {
            client.write_all(b"x").expect("writes");
            server.read_exact(&mut [0]).expect("an open connection still works");
        }
        self.upstream.set_nonblocking(true).expect("a socket");
        assert!(self.upstream.accept().is_err(), "the proxy exceeds its limit");
        late
    }

    fn assert_is_served(&self, mut client: TcpStream) {
        client.write_all(b"late").expect("writes");
        let (mut server, _) = wait_for("the client", || self.upstream.accept().ok());
        let mut received = [0; 4];
        server.read_exact(&mut received).expect("reads");
        assert_eq!(&received, b"late");
    }
}

#[test]
fn client_waits_while_the_proxy_has_its_most_connections() {
    let needed = 2 * CONNECTIONS_MAX as u32 + 500;
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).expect("a limit");
    if hard < needed.into() {
        skip(&format!("the test needs {needed} open files, and the limit is {hard}"));
        return;
    }
    setrlimit(Resource::RLIMIT_NOFILE, hard, hard).expect("raised");
    let setup = Setup::start(needed);
    let mut open: Vec<_> = (0..CONNECTIONS_MAX).map(|_| setup.connect()).collect();

    let late = setup.connect_beyond_the_limit(&mut open[0]);
    open.pop();

    setup.assert_is_served(late.expect("the kernel accepts it"));
}

#[test]
fn proxy_warns_and_recovers_when_it_has_too_few_file_descriptors() {
    // A connection needs two descriptors. With one of these limits, a single descriptor stays free,
    // so the late client is accepted and reset. With the other, none stays free, so it waits.
    for open_files_max in [100, 101] {
        let setup = Setup::start(open_files_max);
        let free = || setup.free_descriptors(open_files_max);
        let mut open = vec![setup.connect()];
        while free() >= 2 {
            open.push(setup.connect());
        }
        let is_one_free = free() == 1;

        let mut late = setup.connect_beyond_the_limit(&mut open[0]);
        drop(open);

        if is_one_free {
            // The reset can arrive before `connect` returns.
            let end = late.and_then(|mut late| late.read(&mut [0]));
            assert_eq!(end.map_err(|e| e.kind()), Err(ErrorKind::ConnectionReset));
            wait_for("free descriptors", || (free() > 2).then_some(()));
            late = TcpStream::connect(setup.address);
        }
        setup.assert_is_served(late.expect("connects"));
        setup.proxy.wait_for_line("raise the limit of open");
    }
}
