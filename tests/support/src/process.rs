//! Starts `probity`, and operates it as a user would. A process is always stopped by its id.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

/// How long a test waits for an event before it fails. The limit is generous, because no test
/// measures speed.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Finds the `probity` that Cargo has built with the running test program.
pub(crate) fn built_program() -> PathBuf {
    if let Some(path) = std::env::var_os("CARGO_BIN_EXE_probity") {
        return path.into();
    }
    let test = std::env::current_exe().expect("the path of this program");
    let mut places = test.ancestors().map(|folder| folder.join("probity"));
    places.find(|path| path.is_file()).expect("probity is in a folder above the test program")
}

/// Returns the `probity` command without the settings of the caller's environment.
pub fn probity(args: &[&str]) -> Command {
    let mut command = clean_command(&built_program());
    command.args(args);
    command
}

pub(crate) fn clean_command(program: &Path) -> Command {
    let mut command = Command::new(program);
    for name in [
        "PROBITY_SERVER",
        "PROBITY_TLS_DIR",
        "PROBITY_NAMESPACE",
        "PROBITY_CONTEXT",
        "PROBITY_TOKEN",
        "OTEL_EXPORTER_OTLP_ENDPOINT",
        "RUST_LOG",
    ] {
        command.env_remove(name);
    }
    command.env("XDG_CONFIG_HOME", "/nowhere");
    command.stdin(Stdio::null());
    command
}

/// Returns a command in which `outer`, such as `ip netns exec HOST`, runs `inner`. The command
/// keeps the environment of `inner`.
pub fn inside(mut outer: Command, inner: &Command) -> Command {
    outer.arg(inner.get_program()).args(inner.get_args()).stdin(Stdio::null());
    for (key, value) in inner.get_envs() {
        match value {
            Some(value) => outer.env(key, value),
            None => outer.env_remove(key),
        };
    }
    outer
}

/// Wraps the command in a shell that limits its open files. The shell uses `exec`, so the command
/// runs with the process id of the shell.
pub fn with_open_files(max: u32, command: &Command) -> Command {
    let mut shell = Command::new("sh");
    let soft = max / 2;
    shell.args(["-c", &format!("ulimit -Sn {soft} && ulimit -Hn {max} && exec \"$@\""), "sh"]);
    inside(shell, command)
}

/// The output and the exit code of a finished command.
#[derive(Debug)]
pub struct CommandOutput {
    /// The exit code, or -1 after a signal.
    pub code: i32,
    /// Standard output.
    pub out: String,
    /// Standard error.
    pub err: String,
}

impl From<Output> for CommandOutput {
    fn from(output: Output) -> CommandOutput {
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("UTF-8");
        CommandOutput {
            code: output.status.code().unwrap_or(-1),
            out: text(output.stdout),
            err: text(output.stderr),
        }
    }
}

/// Runs a command and waits for its end.
pub fn run(args: &[&str]) -> CommandOutput {
    probity(args).output().expect("probity runs").into()
}

/// A server process. It is killed when this is dropped.
#[derive(Debug)]
pub struct Server {
    child: Child,
    /// The file that receives the server's standard output and standard error.
    log: PathBuf,
}

impl Server {
    /// Starts `probity` with these arguments.
    pub fn start(args: &[&str], log: &Path) -> Server {
        Server::start_with(args, &[], log)
    }

    /// Starts a server with additional environment variables.
    pub fn start_with(args: &[&str], environment: &[(String, String)], log: &Path) -> Server {
        let mut command = probity(args);
        command.envs(environment.iter().cloned());
        Server::spawn(command, log)
    }

    /// Starts a command, and appends its output to `log`.
    pub fn spawn(mut command: Command, log: &Path) -> Server {
        let file =
            std::fs::OpenOptions::new().create(true).append(true).open(log).expect("a log file");
        let child = command
            .stdout(file.try_clone().expect("a second handle"))
            .stderr(file)
            .spawn()
            .expect("probity starts");
        Server { child, log: log.to_owned() }
    }

    /// Returns the output so far.
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Waits for a line of the log with this text. A thread writes the log, so a line can appear
    /// after the answer that it describes.
    pub fn wait_for_line(&self, part: &str) -> String {
        let find = || self.log().lines().find(|line| line.contains(part)).map(str::to_owned);
        poll(find).unwrap_or_else(|| panic!("waited in vain for {part:?} in:\n{}", self.log()))
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.child.id() as i32), signal).expect("the signal is sent");
    }

    /// Returns the process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Returns the memory that the process uses (VmRSS), in KiB.
    pub fn memory_kib(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id()))
            .unwrap_or_default();
        let line = status.lines().find_map(|l| l.strip_prefix("VmRSS:")).unwrap_or_default();
        line.split_whitespace().next().and_then(|n| n.parse().ok()).unwrap_or(0)
    }

    /// Kills the process, as in a crash.
    pub fn kill9(&mut self) {
        self.signal(Signal::SIGKILL);
        self.child.wait().expect("it ended");
    }

    /// Returns the exit code if the process has ended.
    pub fn ended(&mut self) -> Option<i32> {
        self.child.try_wait().expect("its state").map(|status| status.code().unwrap_or(-1))
    }

    /// Asks the process to end, waits, and returns its exit code.
    pub fn stop(&mut self) -> i32 {
        self.stop_by(Signal::SIGTERM)
    }

    /// Sends `signal` once, waits for the process to end, and returns its exit code. A second
    /// signal would end the process immediately.
    pub fn stop_by(&mut self, signal: Signal) -> i32 {
        self.signal(signal);
        let ended = wait_for("the server to end", || self.child.try_wait().expect("its state"));
        ended.code().unwrap_or(-1)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The log is deleted with the test's directory, and often has the cause of a failure.
        if std::thread::panicking()
            && let Ok(Some(status)) = self.child.try_wait()
        {
            eprintln!("a server had ended with {status}:\n{}", self.log());
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Polls until `look` returns a value. The test fails if that never happens.
pub fn wait_for<T>(what: &str, look: impl FnMut() -> Option<T>) -> T {
    poll(look).unwrap_or_else(|| panic!("waited in vain for {what}"))
}

fn poll<T>(mut look: impl FnMut() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let found = look();
        if found.is_some() || Instant::now() >= deadline {
            return found;
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Runs `probity` commands against a cluster, with its server address and TLS files.
#[derive(Debug, Clone)]
pub struct Client {
    /// The addresses of the coordinators, with commas between them.
    pub server: String,
    /// The directory with the user's certificate.
    pub tls_dir: Option<PathBuf>,
}

impl Client {
    /// Returns a command without running it.
    pub fn command(&self, args: &[&str]) -> Command {
        self.direct(probity(args))
    }

    /// Points a command at the cluster.
    pub(crate) fn direct(&self, mut command: Command) -> Command {
        command.env("PROBITY_SERVER", &self.server);
        if let Some(dir) = &self.tls_dir {
            command.env("PROBITY_TLS_DIR", dir);
        }
        command
    }

    /// Runs a command and waits for its end.
    pub fn run(&self, args: &[&str]) -> CommandOutput {
        self.command(args).output().expect("probity runs").into()
    }

    /// Returns the JSON output of a command, or `None` if it failed.
    pub fn json(&self, args: &[&str]) -> Option<Value> {
        let said = self.run(&[args, &["-o", "json"]].concat());
        serde_json::from_str(&said.out).ok()
    }

    /// Waits until the output of a command fulfils `wanted`.
    pub fn wait_json(&self, what: &str, args: &[&str], wanted: impl Fn(&Value) -> bool) -> Value {
        let mut last = None;
        let found = poll(|| {
            last = self.json(args);
            last.clone().filter(&wanted)
        });
        found.unwrap_or_else(|| {
            panic!("waited in vain for {what}; the last was {}", last.unwrap_or_default())
        })
    }

    /// Runs `probity apply` on the YAML in `text`, and asserts that it succeeds.
    pub fn apply(&self, dir: &Path, text: &str) {
        let file = dir.join("applied.yaml");
        std::fs::write(&file, text).expect("a file");
        let said = self.run(&["apply", "-f", file.to_str().expect("a path")]);
        assert_eq!(said.code, 0, "{said:?}");
    }
}
