//! `tocsin audit`: reads a Prometheus and its Alertmanagers once, and reports whom each rule would
//! notify. It needs no running tocsin.
//!
//! `read` sends the requests. `report` takes the rules through the check's own routing, `problems`
//! finds what is wrong, and `command` suggests how to start the server.

mod arrival;
mod command;
mod forwarders;
mod options;
mod problems;
mod read;
mod report;
mod samples;

pub(crate) use self::options::AuditOptions;
pub(crate) use self::read::AuditedSetup;
pub(crate) use self::report::AuditReport;
