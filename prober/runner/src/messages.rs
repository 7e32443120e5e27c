//! What a prober and its runner tell each other.
//!
//! The runner reports what happened. The prober decides whether that makes a run good or bad, and
//! hides the secrets in all texts.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// What a runner can run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offers {
    /// How the runner separates runs from the host, in one line.
    pub isolation: String,
    /// The commands.
    pub commands: Vec<Offer>,
    /// The Playwright projects.
    pub journeys: Vec<Offer>,
    /// How many commands run at a time.
    pub commands_max: u32,
    /// How many journeys run at a time.
    pub journeys_max: u32,
    /// Whether the runner knows [`Choice`].
    #[serde(default)]
    pub can_choose_tests: bool,
    /// The names of the commands that have `format: nagios`.
    #[serde(default)]
    pub plugins: Vec<String>,
}

/// One command or one Playwright project.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The name by which probes ask for it.
    pub name: String,
    /// The namespaces whose probes may use it. `*` stands for all.
    pub namespaces: Vec<String>,
    /// A short hash of its files and arguments.
    pub digest: String,
    /// What is missing on this host, and how to install it.
    pub obstacle: Option<String>,
}

/// Asks for one run. It has no `Debug`, because it contains secrets.
#[derive(Clone, Serialize, Deserialize)]
pub struct Order {
    /// The namespace of the probe. Empty for `probity probe -f`.
    pub namespace: String,
    /// The name of the check. Checks take turns in the queue.
    pub check: String,
    /// What to run.
    pub work: Work,
    /// The values of secrets, by the names of their environment variables.
    pub secrets: BTreeMap<String, String>,
    /// The time limit. It excludes the queue, and the start of Playwright.
    pub timeout_us: u64,
    /// How long the run may wait in the queue.
    pub wait_us_max: u64,
    /// A drill or a trial. Planned runs go first.
    pub is_extra: bool,
    /// The span of the run, as in W3C Trace Context. Empty if the prober exports no traces.
    pub traceparent: String,
}

/// A command or a journey.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Work {
    /// A command of the runner's configuration.
    Command {
        /// Its name.
        name: String,
        /// The values of its parameters.
        with: BTreeMap<String, String>,
    },
    /// A Playwright test file.
    Journey {
        /// `PROJECT/FILE`.
        path: String,
        /// Playwright's `baseURL`. Empty: that of the project's configuration.
        base_url: String,
        /// The hosts that get `traceparent`, besides that of the base URL.
        own_hosts: Vec<String>,
        /// Whether a failed run keeps a Playwright trace.
        trace: bool,
        /// Which tests of the file run.
        #[serde(default)]
        choice: Choice,
    },
}

/// Chooses among the tests of a file. An empty text leaves no test out.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Choice {
    /// Playwright's `--project`.
    pub project: String,
    /// Playwright's `--grep`.
    pub grep: String,
    /// Playwright's `--grep-invert`.
    pub grep_invert: String,
}

/// Why a run says nothing about its target. Each text says what to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Miss {
    /// The configuration does not allow the order.
    Refused(String),
    /// The queue was too long.
    Busy(String),
    /// The runner or one of its parts failed, or no test ran.
    Broken(String),
}

impl fmt::Display for Miss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Miss::Refused(text) | Miss::Busy(text) | Miss::Broken(text)) = self;
        f.write_str(text)
    }
}

impl std::error::Error for Miss {}

/// What happened in a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Report {
    /// A command ran.
    Command(CommandReport),
    /// At least one test ran.
    Journey(Box<JourneyReport>),
}

/// What a command did.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CommandReport {
    /// How it ended.
    pub end: End,
    /// Whether it follows the conventions of Nagios plugins.
    pub is_nagios: bool,
    /// The start and the end of its standard output.
    pub stdout: String,
    /// The start and the end of its standard error.
    pub stderr: String,
    /// How the isolation may have changed its answer. Can be empty.
    #[serde(default)]
    pub note: String,
    /// How long it ran.
    pub duration_us: u64,
}

/// How a command ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum End {
    /// With this exit code.
    Exit(i32),
    /// By this signal, which the runner did not send.
    Signal(i32),
    /// At its time limit.
    Timeout,
}

/// What the tests of a file did.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct JourneyReport {
    /// The time of the tests, without the start of Playwright and of the browser.
    pub duration_us: u64,
    /// The tests and their steps, each after its parent.
    pub steps: Vec<Step>,
    /// The first test that failed.
    pub failure: Option<TestFailure>,
    /// The titles of the tests that were skipped, or that failed as their file expects.
    pub excused: Vec<String>,
    /// The worst value of each web vital among the pages. `cls` is a number; `ttfb`, `fcp`, `lcp`
    /// and `inp` are milliseconds.
    pub vitals: BTreeMap<String, f64>,
    /// Errors in the console, and uncaught exceptions.
    pub console_errors: Vec<String>,
    /// Requests that got no answer, or a status of 400 or more.
    pub failed_requests: Vec<FailedRequest>,
    /// The page when the test failed, as PNG. Can be empty.
    #[serde(skip)]
    pub screenshot: Vec<u8>,
    /// Playwright's trace of the failed test, as ZIP. Can be empty.
    #[serde(skip)]
    pub trace: Vec<u8>,
    /// What was left out, and why. For example, the trace was too large.
    pub omissions: Vec<String>,
    /// How the run differed from `npx playwright test` in ways that can fail a test.
    #[serde(default)]
    pub differences: Vec<String>,
    /// What else people should know. For example, the teardown did not finish.
    #[serde(default)]
    pub notes: Vec<String>,
    /// The hosts that were asked without the proxy.
    #[serde(default)]
    pub direct_hosts: Vec<DirectHost>,
    /// When the tests of the file ran, without setup and teardown, in milliseconds since 1970.
    #[serde(default)]
    pub file_period_ms: Option<(u64, u64)>,
}

/// A host that a journey has asked without the proxy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DirectHost {
    /// As in a URL.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// Whether a test of the journey's file has asked it, and not a setup or a teardown.
    pub is_of_file: bool,
}

/// A test, a `test.step`, or an action of a test that has no `test.step`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Step {
    /// Its title, without typed values.
    pub title: String,
    /// The index of the step that contains it. A test has none.
    pub parent: Option<usize>,
    /// Its start, after that of the first test.
    pub start_us: u64,
    /// How long it took.
    pub duration_us: u64,
    /// Whether it failed.
    pub has_failed: bool,
}

/// Why a test failed.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct TestFailure {
    /// The name of Playwright's project. Can be empty.
    #[serde(default)]
    pub project: String,
    /// The title of the test. Empty for a failure outside of tests.
    #[serde(default)]
    pub test: String,
    /// The innermost `test.step` that failed. Without one: the action, or else the test.
    pub step: String,
    /// Playwright's error, without colours.
    pub error: String,
    /// Whether a time limit of the test or of the run ended it.
    pub is_timeout: bool,
}

/// A request of the browser that failed.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct FailedRequest {
    /// Such as `GET`.
    pub method: String,
    /// Without credentials, query and fragment.
    pub url: String,
    /// The status, or the browser's error.
    pub error: String,
}
