//! Journal version 5 has fewer reasons for a failure. Two that the scheduler acts on were recorded
//! only in the error message.

use crate::engine::input::DeliveryInput;
use crate::engine::persist::delivery_record::DeliveryRecord;
use crate::model::{DeliveryOutcome, FailureReason};

pub(in crate::engine) const VERSION: u8 = 5;

/// Reads a failure's reason from its message, as the releases up to this version worded it.
pub(in crate::engine::persist) fn upgrade(mut record: DeliveryRecord) -> DeliveryRecord {
    if let DeliveryRecord::Input(DeliveryInput::Finished { outcome, .. }) = &mut record
        && let DeliveryOutcome::Retry { error, reason, after, .. } = outcome
    {
        if error.starts_with("unrecognized response: ") {
            *reason = FailureReason::Unrecognized;
        } else if *reason == FailureReason::ServerError
            && after.is_some()
            && error.contains("status code 503")
        {
            *reason = FailureReason::Overloaded;
        }
    }
    record
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::engine::persist::codec;
    use crate::engine::persist::record::{self, Record};
    use crate::model::{DeliveryId, Timestamp};

    /// The reason that is read from a record of a 5xx response with `Retry-After`.
    fn decoded(version: u8, error: &str) -> FailureReason {
        let outcome = DeliveryOutcome::Retry {
            error: error.to_owned(),
            reason: FailureReason::ServerError,
            unconfirmed: false,
            after: Some(Duration::from_secs(1)),
        };
        let input = DeliveryInput::Finished { delivery: DeliveryId(1), outcome };
        let mut bytes = record::delivery(Timestamp::UNIX_EPOCH, &DeliveryRecord::Input(input));
        bytes[0] = version;
        match record::decode(&bytes).unwrap().1 {
            Record::Delivery(DeliveryRecord::Input(DeliveryInput::Finished {
                outcome, ..
            })) => outcome.reason().unwrap(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn only_old_records_take_their_reason_from_the_message() {
        for (error, old_reason) in [
            ("unexpected status code 503", FailureReason::Overloaded),
            ("unexpected status code 502", FailureReason::ServerError),
            ("unrecognized response: <html>", FailureReason::Unrecognized),
        ] {
            assert_eq!(decoded(VERSION, error), old_reason);
            assert_eq!(decoded(codec::VERSION, error), FailureReason::ServerError);
        }
    }
}
