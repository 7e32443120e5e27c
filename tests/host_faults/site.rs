//! An ordinary host between two others: a server at 10.1.0.2, and a client at 10.2.0.2. nginx
//! listens on the ports 8080 and 8081 of the server, and of the test's own host (10.1.0.1).

use std::process::Command;

use nix::sys::signal::Signal;
use probity_test_support::skip_without;

use crate::harness::{PATIENCE, Server, wait_for};
use crate::host::{RunningFault, connect, in_network_of, on_own_host, packet_filter, sh};

/// The exit codes of curl.
pub(crate) const REFUSED: &str = "exit 7";
pub(crate) const TIMED_OUT: &str = "exit 28";

pub(crate) struct Site {
    server: Server,
    client: Server,
    pub(crate) directory: tempfile::TempDir,
}

/// Runs `test` on a new site.
pub(crate) fn on_site(test: fn(&Site)) {
    if ["nginx", "curl", "ping", "dig", "dnsmasq"].into_iter().any(skip_without) {
        return;
    }
    on_own_host(move || {
        let directory = tempfile::tempdir().expect("a directory");
        sh("cd /proc/sys/net; echo 1 >ipv4/ip_forward; echo 0 >ipv6/conf/default/accept_dad");
        let [server, client] = [1, 2].map(|subnet| start_neighbour(&directory, subnet));
        sh("ip route add default via 10.1.0.2; ip route add default via fd00:1::2");
        let site = Site { server, client, directory };
        let _servers = (site.start_nginx("own"), site.on_server(|| site.start_nginx("server")));
        test(&site);
    });
}

fn start_neighbour(directory: &tempfile::TempDir, subnet: u8) -> Server {
    let mut sleep = Command::new("unshare");
    sleep.args(["--net", "sh", "-c", "echo ready; exec sleep 900"]);
    let network = Server::spawn(sleep, &directory.path().join(format!("{subnet}.log")));
    wait_for("the network", || network.log().contains("ready").then_some(()));
    let configure = |device: &str, host: u8| {
        sh(&format!(
            "ip link set {device} up; ip address add 10.{subnet}.0.{host}/24 dev {device}
             ip address add fd00:{subnet}::{host}/64 dev {device} nodad"
        ))
    };
    sh(&format!("ip link add eth{subnet} type veth peer name eth0 netns {}", network.id()));
    configure(&format!("eth{subnet}"), 1);
    in_network_of(network.id(), || {
        configure("eth0", 2);
        sh(&format!("ip link set lo up; ip route add default via 10.{subnet}.0.1"));
    });
    network
}

impl Site {
    pub(crate) fn on_server<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        in_network_of(self.server.id(), work)
    }

    pub(crate) fn on_client<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        in_network_of(self.client.id(), work)
    }

    /// Starts a program, and waits until it listens on a TCP port.
    pub(crate) fn start(&self, name: &str, line: &str, port: u16) -> Server {
        let mut command = Command::new("env");
        command.args(line.split(' '));
        let server = Server::spawn(command, &self.directory.path().join(format!("{name}.log")));
        wait_for(name, || connect(([127, 0, 0, 1], port).into(), PATIENCE).ok());
        server
    }

    fn start_nginx(&self, name: &str) -> Server {
        let file = self.directory.path().join(name).display().to_string();
        let config = format!(
            "daemon off; master_process off; pid {file}.pid; events {{}} http {{ access_log off; \
             server {{ listen 8080; listen [::]:8080; listen 8081; return 200; }} }}"
        );
        std::fs::write(&file, config).expect("it is written");
        self.start(name, &format!("nginx -e stderr -c {file}"), 8081)
    }

    pub(crate) fn inject(&self, fault: &str) -> RunningFault {
        RunningFault::start(self.directory.path(), &format!("{fault} --for 2m"))
    }

    /// Runs `work` during a fault, and checks the undo. Returns the reported effect.
    pub(crate) fn during(&self, fault: &str, work: impl FnOnce()) -> String {
        let before = packet_filter();
        let running = self.inject(fault);
        assert!(packet_filter().contains("probity_"), "{fault}: nft prints the rules");
        work();
        running.signal(Signal::SIGINT);
        let output = running.finish().output;
        assert_eq!(packet_filter(), before, "{fault}");
        output.rsplit("effect    ").next().unwrap_or_default().trim().to_owned()
    }
}

fn curl_within(seconds: &str, url: &str) -> String {
    let curl = format!("curl -s --noproxy '*' -m {seconds} -o /dev/null -w '%{{http_code}} '");
    sh(&format!("statuses=$({curl} '{url}') && echo $statuses || echo exit $?")).trim().to_owned()
}

/// The statuses that curl gets, or its exit code.
pub(crate) fn curl(url: &str) -> String {
    curl_within("20", url)
}

/// Like `curl`, for a request that is expected to hang.
pub(crate) fn curl_briefly(url: &str) -> String {
    curl_within("0.3", url)
}

/// The number that follows `label` in a program's output.
pub(crate) fn number_after(label: &str, output: &str) -> f64 {
    let rest = output.split(label).nth(1).unwrap_or_default();
    let number = rest.split([' ', '/', '\n']).next().and_then(|number| number.parse().ok());
    number.unwrap_or_else(|| panic!("no number after {label:?} in {output}"))
}
