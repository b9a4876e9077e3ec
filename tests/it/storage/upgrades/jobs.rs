//! The failures of jobs keep their users.

use std::process::Stdio;

use tokio::process::Command;

use super::Fixture;
use crate::harness::{Sink, Tocsin, binary};

/// A job's failure times out after a year, so tocsin runs on the day after the fixture was written.
const NEXT_DAY: &str = r#"exec env 'LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1' \
    FAKETIME='@2027-01-10 12:00:00' FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_DISABLE_SHM=1 "$@""#;

/// Runs a job in another boot than the fixture's. The user may be unable to reach the binary's
/// directory, and gets a descriptor.
async fn succeed(tocsin: &Tocsin, user: u32, job: &str) {
    let line = format!(
        r#"mount --bind /dev/null /proc/sys/kernel/random/boot_id; exec 3<"$0"
        exec setpriv --reuid={user} --regid={user} --clear-groups \
        /proc/self/fd/3 alert-on-failure {job} instance=host -- true"#
    );
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-ec", &line, &binary()]).env("TOCSIN_URL", tocsin.url(""));
    assert!(command.stdin(Stdio::null()).status().await.expect("a shell").success());
}

#[tokio::test]
#[ignore = "needs root and libfaketime"]
async fn a_stored_failure_ends_only_with_a_success_of_the_user_who_began_it() {
    for fixture in Fixture::all("jobs") {
        let (alertmanager, receiver) = (Sink::start().await, Sink::start().await);
        let builder = fixture.builder(alertmanager.address().to_string(), &receiver);
        let tocsin = builder.launched_by(&["sh", "-c", NEXT_DAY, "sh"]).start().await;
        let stored = tocsin.firing("alertname").await;
        assert_eq!(stored, ["Own", "Root", "Shared"]);

        for (user, job) in [(0, "Own"), (5001, "Root"), (5003, "Shared")] {
            succeed(&tocsin, user, job).await;
        }
        assert_eq!(tocsin.firing("alertname").await, stored);

        for (user, job) in [(5001, "Own"), (0, "Root"), (5001, "Shared")] {
            succeed(&tocsin, user, job).await;
        }
        assert_eq!(tocsin.firing("alertname").await, [""; 0]);
    }
}
