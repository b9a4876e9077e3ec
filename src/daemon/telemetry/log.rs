//! Logging to standard error, as logfmt or JSON. The fields are those of Go's slog, as in
//! Prometheus and Alertmanager: `time`, `level`, `source`, `msg`, then the event's own.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::{fmt, io, thread};

use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::FmtContext;
use tracing_subscriber::fmt::format::{FormatEvent, FormatFields, Writer};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt as _;

use super::log_queue::{self, QueueWriter};
use crate::daemon::clock;
use crate::daemon::host::systemd;
use crate::flags::{LogFormat, LogLevel};
use crate::model::printable;

/// Starts logging to standard error. Dependencies log only errors, because a client could make them
/// emit thousands of warnings.
///
/// Does nothing if logging has already started: tests run several daemons in one process.
///
/// # Errors
///
/// The thread that writes the log cannot be started.
pub fn start(level: LogLevel, format: LogFormat) -> io::Result<()> {
    let filter = Targets::new().with_target("tocsin", level.0).with_default(LevelFilter::ERROR);
    let format = EventFormat { format, has_priority: systemd::logs_to_journald() };
    let layer = tracing_subscriber::fmt::layer().with_writer(|| QueueWriter).event_format(format);
    if tracing_subscriber::registry().with(filter).with(layer).try_init().is_err() {
        return Ok(());
    }
    thread::Builder::new().name("log".to_owned()).spawn(log_queue::write_lines)?;
    // The default hook writes to standard error from the thread that panics.
    std::panic::set_hook(Box::new(|panic| {
        let backtrace = Backtrace::capture();
        if backtrace.status() == BacktraceStatus::Captured {
            tracing::error!(backtrace = backtrace.to_string(), "{panic}");
        } else {
            tracing::error!("{panic}");
        }
        // The process may be about to end.
        log_queue::flush();
    }));
    Ok(())
}

struct EventFormat {
    format: LogFormat,
    /// Whether a line starts with its syslog priority, which journald removes and filters by.
    has_priority: bool,
}

fn syslog_priority(level: Level) -> u8 {
    match level {
        Level::ERROR => 3,
        Level::WARN => 4,
        Level::INFO => 6,
        _ => 7,
    }
}

impl<S, N> FormatEvent<S, N> for EventFormat
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut fields = Fields::default();
        event.record(&mut fields);
        let metadata = event.metadata();
        let file = metadata.file().and_then(|path| path.rsplit('/').next()).unwrap_or("unknown");
        let mut line = LineWriter::new(self.format);
        line.field("time", &clock::now().to_rfc3339_millis());
        line.field("level", metadata.level().as_str());
        line.field("source", &format!("{file}:{}", metadata.line().unwrap_or_default()));
        line.field("msg", &fields.message);
        for (name, value) in &fields.others {
            line.field(name, value);
        }
        if self.has_priority {
            write!(writer, "<{}>", syslog_priority(*metadata.level()))?;
        }
        writeln!(writer, "{}", printable(&line.finish()))
    }
}

#[derive(Default)]
struct Fields {
    message: String,
    others: Vec<(&'static str, String)>,
}

impl Fields {
    fn push(&mut self, field: &Field, value: String) {
        if field.name() == "message" {
            self.message = value;
        } else {
            self.others.push((field.name(), value));
        }
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.push(field, format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.push(field, value.to_owned());
    }

    fn record_error(&mut self, field: &Field, value: &(dyn std::error::Error + 'static)) {
        let mut text = value.to_string();
        let mut source = value.source();
        while let Some(cause) = source {
            text.push_str(": ");
            text.push_str(&cause.to_string());
            source = cause.source();
        }
        self.push(field, text);
    }
}

struct LineWriter {
    format: LogFormat,
    line: String,
}

impl LineWriter {
    fn new(format: LogFormat) -> Self {
        Self { format, line: String::with_capacity(160) }
    }

    fn field(&mut self, name: &str, value: &str) {
        match self.format {
            LogFormat::Logfmt => {
                if !self.line.is_empty() {
                    self.line.push(' ');
                }
                self.line.push_str(name);
                self.line.push('=');
                if needs_quotes(value) {
                    self.push_quoted(value);
                } else {
                    self.line.push_str(value);
                }
            }
            LogFormat::Json => {
                self.line.push(if self.line.is_empty() { '{' } else { ',' });
                self.push_quoted(name);
                self.line.push(':');
                self.push_quoted(value);
            }
        }
    }

    fn push_quoted(&mut self, value: &str) {
        self.line.push_str(&serde_json::Value::from(value).to_string());
    }

    fn finish(mut self) -> String {
        if self.format == LogFormat::Json {
            self.line.push('}');
        }
        self.line
    }
}

/// slog quotes a value that is empty or contains spaces, quotes, equals signs or unprintable
/// characters.
fn needs_quotes(value: &str) -> bool {
    value.is_empty()
        || value.chars().any(|character| {
            character == ' '
                || character == '"'
                || character == '='
                || character.is_control()
                || character == '\u{fffd}'
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(format: LogFormat) -> String {
        let mut line = LineWriter::new(format);
        line.field("level", "INFO");
        line.field("msg", "Error sending alerts");
        line.field("alertmanager", "http://127.0.0.1:9093/api/v2/alerts");
        line.field("err", "said \"no\"\n");
        line.field("empty", "");
        line.finish()
    }

    #[test]
    fn writes_logfmt() {
        assert_eq!(
            line(LogFormat::Logfmt),
            "level=INFO msg=\"Error sending alerts\" alertmanager=http://127.0.0.1:9093/api/v2/alerts \
             err=\"said \\\"no\\\"\\n\" empty=\"\""
        );
    }

    #[test]
    fn writes_json() {
        assert_eq!(
            line(LogFormat::Json),
            "{\"level\":\"INFO\",\"msg\":\"Error sending alerts\",\
             \"alertmanager\":\"http://127.0.0.1:9093/api/v2/alerts\",\
             \"err\":\"said \\\"no\\\"\\n\",\"empty\":\"\"}"
        );
    }
}
