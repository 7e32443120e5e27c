//! Writes log lines in the two formats of blackbox_exporter, logfmt and JSON, so that existing log
//! pipelines can read them. Each line has `time`, `level` and `msg`, and then the event's fields.

use std::fmt;

use serde_json::Value;
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use crate::args::LogFormat;

struct Fields(Vec<(&'static str, Value)>);

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        let name = if field.name() == "message" { "msg" } else { field.name() };
        self.0.push((name, value.into()));
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.0.push((field.name(), value.into()));
    }
}

fn line(format: LogFormat, fields: &[(&str, Value)]) -> String {
    let is_bare = |c: char| c.is_ascii_graphic() && !matches!(c, '"' | '=' | '\\');
    let pair = |(name, value): &(&str, Value)| match (format, value.as_str()) {
        (LogFormat::Json, _) => format!("\"{name}\":{value}"),
        (LogFormat::Logfmt, Some(text)) if !text.is_empty() && text.chars().all(is_bare) => {
            format!("{name}={text}")
        }
        (LogFormat::Logfmt, Some(text)) => format!("{name}={text:?}"),
        (LogFormat::Logfmt, None) => format!("{name}={value}"),
    };
    let pairs: Vec<String> = fields.iter().map(pair).collect();
    match format {
        LogFormat::Json => format!("{{{}}}", pairs.join(",")),
        LogFormat::Logfmt => pairs.join(" "),
    }
}

impl<S, N> FormatEvent<S, N> for LogFormat
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut fields = Fields(vec![
            ("time", format!("{:.3}", jiff::Timestamp::now()).into()),
            ("level", event.metadata().level().as_str().into()),
        ]);
        event.record(&mut fields);
        writeln!(writer, "{}", line(*self, &fields.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_a_target_cannot_begin_another_field_or_line() {
        let fields =
            [("level", "ERROR".into()), ("target", "a b=\"c\"\n".into()), ("s", 0.5.into())];
        assert_eq!(line(LogFormat::Logfmt, &fields), r#"level=ERROR target="a b=\"c\"\n" s=0.5"#);
        let json = r#"{"level":"ERROR","target":"a b=\"c\"\n","s":0.5}"#;
        assert_eq!(line(LogFormat::Json, &fields), json);
    }
}
