//! Gives a test its own host, which is a network namespace with a loopback interface. Also runs
//! faults on that host.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::RwLock;
use std::time::{Duration, Instant};

use nix::sched::{CloneFlags, setns};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use probity_test_support::{in_own_network, skip_without};

use crate::harness::{PATIENCE, probity};

/// A lock that lets a test run alone. A test with many hosts locks it exclusively, because that
/// test needs all processors.
static PROCESSORS: RwLock<()> = RwLock::new(());

/// Runs `test` in a new network namespace, which acts as a separate host. Commands that the test
/// starts run in that namespace too.
pub(crate) fn on_own_host(test: impl FnOnce() + Send + 'static) {
    let _shared = PROCESSORS.read();
    on_new_host(test);
}

fn on_new_host(test: impl FnOnce() + Send) {
    // Without `nft`, no test could see that a fault has left rules behind.
    in_own_network(|| {
        if !skip_without("nft") {
            test();
        }
    });
}

/// Runs the cases at the same time, each on a host of its own.
pub(crate) fn on_own_hosts<T: Send + 'static>(cases: impl IntoIterator<Item = T>, test: fn(T)) {
    let _alone = PROCESSORS.write();
    let name = std::thread::current().name().unwrap_or("a test").to_owned();
    std::thread::scope(|scope| {
        for case in cases {
            let thread = std::thread::Builder::new().name(name.clone());
            thread.spawn_scoped(scope, move || on_new_host(move || test(case))).expect("a thread");
        }
    });
}

/// Runs a shell script, which must succeed, and returns its output.
pub(crate) fn sh(script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).output().expect("a shell");
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Runs `work` in the network namespace of a process. Commands that `work` starts run there too.
pub(crate) fn in_network_of<T: Send>(process: u32, work: impl FnOnce() -> T + Send) -> T {
    let enter_and_work = || {
        let namespace = std::fs::File::open(format!("/proc/{process}/ns/net")).expect("it runs");
        setns(namespace, CloneFlags::CLONE_NEWNET).expect("it can be entered");
        work()
    };
    std::thread::scope(|scope| scope.spawn(enter_and_work).join().expect("no panic"))
}

/// The rules of the packet filter, as `nft list ruleset` prints them.
pub(crate) fn packet_filter() -> String {
    sh("nft list ruleset")
}

/// A server that sends back what it gets.
pub(crate) fn echo_server(address: &str) -> SocketAddr {
    let listener = TcpListener::bind(address).expect("a free port");
    let address = listener.local_addr().expect("its address");
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            std::thread::spawn(move || {
                let (mut buffer, mut stream) = ([0; 4_096], stream);
                while let Ok(length @ 1..) = stream.read(&mut buffer) {
                    if stream.write_all(&buffer[..length]).is_err() {
                        return;
                    }
                }
            });
        }
    });
    address
}

/// Connects to `address`, and gives up after `limit`.
pub(crate) fn connect(address: SocketAddr, limit: Duration) -> std::io::Result<TcpStream> {
    TcpStream::connect_timeout(&address, limit)
}

/// Waits until something is true. Returns whether it became true in time.
pub(crate) fn wait_until(is_true: impl Fn() -> bool) -> bool {
    let begin = Instant::now();
    while begin.elapsed() < PATIENCE {
        if is_true() {
            return true;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    false
}

/// Returns the only child of a process. Searches all threads, because any of them can start it.
pub(crate) fn only_child(parent: u32) -> Pid {
    let threads = std::fs::read_dir(format!("/proc/{parent}/task")).expect("its threads").flatten();
    let children = threads.map(|thread| std::fs::read_to_string(thread.path().join("children")));
    let children: String = children.map(|text| text.expect("the children")).collect();
    Pid::from_raw(children.trim().parse().expect("one child"))
}

/// A running `probity fault run`. It is killed when this is dropped.
pub(crate) struct RunningFault {
    child: Child,
    output: BufReader<ChildStdout>,
}

/// The result of a finished command.
pub(crate) struct Finished {
    pub(crate) code: Option<i32>,
    pub(crate) output: String,
}

impl RunningFault {
    /// Starts a fault, and waits until it is injected.
    pub(crate) fn start(records: &Path, arguments: &str) -> RunningFault {
        let mut command = probity(&["fault", "run"]);
        command.args(arguments.split(' ')).arg("--records").arg(records);
        let mut child = command.stdout(Stdio::piped()).spawn().expect("probity runs");
        let mut output = BufReader::new(child.stdout.take().expect("its output"));
        let mut line = String::new();
        while !line.contains("injected") {
            line.clear();
            let length = output.read_line(&mut line).expect("its output");
            assert!(length > 0, "{arguments}: the command ended before the fault was injected");
        }
        RunningFault { child, output }
    }

    /// The process that asked for the fault.
    pub(crate) fn owner(&self) -> Pid {
        Pid::from_raw(self.child.id() as i32)
    }

    /// Returns the id of the worker: the child process that injects the fault and keeps it active.
    pub(crate) fn worker(&self) -> Pid {
        only_child(self.child.id())
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill(self.owner(), signal).expect("the process runs");
    }

    /// Waits for the end of the command.
    pub(crate) fn finish(mut self) -> Finished {
        let mut output = String::new();
        self.output.read_to_string(&mut output).expect("its output");
        let code = self.child.wait().expect("it ends").code();
        Finished { code, output }
    }
}

impl Drop for RunningFault {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
