//! Writes JUnit XML, which CI systems show as test results.
//!
//! An unknown result is an error and not a skipped test, because CI systems show skipped tests as a
//! success (rule R15).

use jiff::Timestamp;
use probity_proto::text::printable;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CaseResult {
    Passed,
    Failed,
    Unknown,
    /// There is nothing to test.
    Skipped,
}

pub(crate) struct Case {
    /// The class is the same in each run, so that a CI system can follow a case over time.
    pub(crate) class: String,
    pub(crate) name: String,
    pub(crate) seconds: f64,
    pub(crate) result: CaseResult,
    pub(crate) message: String,
    /// Lines that follow the message.
    pub(crate) details: Vec<String>,
}

impl Case {
    fn xml(&self) -> String {
        let [class, name, message] = [&self.class, &self.name, &self.message].map(|t| escape(t));
        let text = self.details.iter().fold(message.clone(), |all, l| all + "\n" + &escape(l));
        let content = match self.result {
            CaseResult::Passed => format!("<system-out>{text}</system-out>"),
            CaseResult::Failed => format!("<failure message=\"{message}\">{text}</failure>"),
            CaseResult::Unknown => format!("<error message=\"{message}\">{text}</error>"),
            CaseResult::Skipped => format!("<skipped message=\"{message}\"/>"),
        };
        format!(
            "    <testcase classname=\"{class}\" name=\"{name}\" time=\"{:.3}\">\n      \
             {content}\n    </testcase>\n",
            self.seconds
        )
    }
}

pub(crate) struct Suite<'s> {
    pub(crate) name: &'s str,
    pub(crate) started: Timestamp,
    pub(crate) seconds: f64,
    pub(crate) properties: Vec<(&'s str, String)>,
    pub(crate) cases: Vec<Case>,
    /// The lines of the report that are not tests.
    pub(crate) log: Vec<String>,
}

impl Suite<'_> {
    pub(crate) fn xml(&self) -> String {
        let count = |wanted| self.cases.iter().filter(|case| case.result == wanted).count();
        let totals = format!(
            r#"name="{}" tests="{}" failures="{}" errors="{}" time="{:.3}""#,
            escape(self.name),
            self.cases.len(),
            count(CaseResult::Failed),
            count(CaseResult::Unknown),
            self.seconds,
        );
        let mut out = format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites {totals}>\n  \
             <testsuite {totals} skipped=\"{}\" timestamp=\"{}\">\n    <properties>\n",
            count(CaseResult::Skipped),
            self.started.strftime("%Y-%m-%dT%H:%M:%S"),
        );
        for (name, value) in &self.properties {
            out += &format!("      <property name=\"{name}\" value=\"{}\"/>\n", escape(value));
        }
        out += "    </properties>\n";
        out.extend(self.cases.iter().map(Case::xml));
        let log: String = self.log.iter().map(|line| escape(line) + "\n").collect();
        out + &format!("    <system-out>{log}</system-out>\n  </testsuite>\n</testsuites>\n")
    }
}

/// Escapes text for an element or an attribute. XML has no way to write most control characters.
fn escape(text: &str) -> String {
    let text = printable(text).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}");
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
