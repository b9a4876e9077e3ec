//! Decodes the records of journal version 1. A *record* is one input of the engine, which a startup
//! replays. A *destination* is an Alertmanager, and the *plan* is the compiled configuration.
//!
//! A record has the version, the kind, the time, and then:
//!
//! | kind | content |
//! |---|---|
//! | 1 alerts | as in version 2 |
//! | 2 destinations | a list of the active ones, a list of those being drained |
//! | 3 outcomes | the destination, then outcomes as in version 2 |
//! | 4 plan | its JSON; empty if it was removed |
//! | 5 silences | silences |
//! | 6 peer's log entry | a log entry |
//! | 7 attempt finished | delivery id, result; for result 0 (delivered) a flag and a log entry |
//! | 8 cluster, 10 started | position, whether it has settled |
//! | 9 clock step | seconds, nanoseconds, whether it went back |
//! | 11 response | the destination, a list of ids accepted again, then outcomes |
//! | 12 contact lost | the destination |

use std::sync::Arc;
use std::time::Duration;

use super::values::{flag, list, log_entry, rest, silence};
use crate::engine::forwarding::ledger::RecordedOutcome;
use crate::engine::persist::alerts_record::{AlertEntry, read_entries};
use crate::engine::persist::codec::{DecodeError, Reader, read_destination};
use crate::engine::persist::record::read_recorded;
use crate::model::{Destination, LogEntry, LogKey, Silence, Timestamp};

#[derive(Debug)]
pub(super) enum Record<'a> {
    Alerts {
        path: Option<Arc<str>>,
        entries: Vec<AlertEntry>,
    },
    Destinations(Vec<Destination>),
    Outcomes(Destination, Vec<RecordedOutcome>),
    Plan(&'a [u8]),
    Silences(Vec<(Silence, Timestamp)>),
    Notified(LogKey, LogEntry),
    ClockSetBack(Duration),
    /// Affects only timers, running flushes or the cluster position, which restart.
    Transient,
}

pub(super) fn decode(record: &[u8]) -> Result<(Timestamp, Record<'_>), DecodeError> {
    let reader = &mut Reader::new(record);
    reader.byte("version")?;
    let kind = reader.byte("kind")?;
    let now = reader.time("time")?;

    let notified = |(key, entry)| Record::Notified(key, entry);
    let record = match kind {
        1 => {
            let path = Some(reader.shared_text("path")?).filter(|path| !path.is_empty());
            Record::Alerts { path, entries: read_entries(reader, now)? }
        }
        2 => Record::Destinations(list(reader, read_destination)?),
        3 | 11 => {
            let destination = read_destination(reader)?;
            if kind == 11 {
                list(reader, |reader| reader.signed("id"))?;
            }
            Record::Outcomes(destination, read_recorded(reader)?)
        }
        4 => Record::Plan(reader.bytes("plan")?),
        5 => Record::Silences(rest(reader, silence)?),
        6 => notified(log_entry(reader)?),
        7 => {
            reader.number("delivery")?;
            if reader.byte("result")? == 0 {
                flag(reader)?;
                notified(log_entry(reader)?)
            } else {
                Record::Transient
            }
        }
        9 => {
            let seconds = Duration::from_secs(reader.number("duration")?);
            let by = seconds.saturating_add(Duration::from_nanos(reader.number("duration")?));
            if flag(reader)? { Record::ClockSetBack(by) } else { Record::Transient }
        }
        8 | 10 | 12 => Record::Transient,
        kind => return Err(DecodeError::Kind(kind)),
    };
    Ok((now, record))
}
