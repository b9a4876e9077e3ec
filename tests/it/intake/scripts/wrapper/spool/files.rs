//! Who can do what to the spool's files, and what a bad file costs.

use std::os::unix::fs::MetadataExt as _;

use super::{
    ROUTING, SPOOL, on_default_port, run, spooled, wait_for_scan, wait_until_taken, with_spool,
};
use crate::harness::{Tocsin, TocsinBuilder, binary, eventually, shell, wait_for_finding};

/// Runs a script as another user, who may be unable to reach the binary's directory.
async fn run_as(tocsin: &Tocsin, uid: u32, line: &str) -> String {
    let install = format!("touch /var/spool/binary; mount --bind {} /var/spool/binary", binary());
    shell(&install).await;

    let user = format!("setpriv --reuid={uid} --regid={uid} --clear-groups");
    let line = format!(
        "cd /; WRAP='/var/spool/binary alert-on-failure Export' {user} sh -c '{line}' 2>&1 </dev/null"
    );
    String::from_utf8_lossy(&run(tocsin, &line).await.stdout).into_owned()
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_user_cannot_list_read_or_remove_anothers_file() {
    with_spool(module_path!(), "a_user_cannot_list_read_or_remove_anothers_file", async {
        let mut tocsin = on_default_port(TocsinBuilder::new(ROUTING)).build();
        run_as(&tocsin, 1001, "umask 077; $WRAP false").await;
        let file = format!("{SPOOL}/{}", spooled()[0]);
        let metadata = std::fs::metadata(&file).expect("the file");
        assert_eq!((metadata.uid(), metadata.gid(), metadata.mode() & 0o777), (1001, 0, 0o640));

        for command in [format!("ls {SPOOL}"), format!("cat {file}"), format!("rm -f {file}")] {
            let printed = run_as(&tocsin, 1002, &format!("{command} || echo denied")).await;
            assert!(printed.ends_with("denied\n"), "{command}: {printed}");
        }

        tocsin.start().await;
        wait_for_scan(&tocsin).await;
        assert_eq!(tocsin.firing("alertname").await, ["Export"]);
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_login_closes_the_spool_to_other_users() {
    with_spool(module_path!(), "a_login_closes_the_spool_to_other_users", async {
        let hash = bcrypt::hash("hunter2", 4).expect("a hash");
        let mut tocsin = on_default_port(TocsinBuilder::new(ROUTING))
            .file("web.yml", format!("basic_auth_users: {{me: '{hash}'}}"))
            .flag("--web.config.file=web.yml")
            .build();
        tocsin.spawn();
        let mode = || std::fs::metadata(SPOOL).expect("the spool").mode() & 0o7777;
        eventually("it is closed", || async { (mode() == 0o3730).then_some(()) }).await;

        let printed = run_as(&tocsin, 1001, "$WRAP false").await;
        assert!(printed.contains("401") && !printed.contains(SPOOL), "{printed}");
        let login = "TOCSIN_URL=http://me:hunter2@localhost:9095";
        assert_eq!(run_as(&tocsin, 1001, &format!("{login} $WRAP false")).await, "");

        tocsin.set_file("web.yml", "{}");
        eventually("it is open", || async { (mode() == 0o3733).then_some(()) }).await;
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_bad_file_costs_only_itself_and_is_reported_once() {
    with_spool(module_path!(), "a_bad_file_costs_only_itself_and_is_reported_once", async {
        let mut tocsin = on_default_port(TocsinBuilder::new(ROUTING)).build();
        run(&tocsin, "tocsin alert-on-failure Good false").await;
        let setup = r#"cd /var/spool/tocsin
            line() { echo "[{\"labels\":{\"alertname\":\"$1\"},\"startsAt\":\"2026-01-01T00:00:00Z\"}]"; }
            line hunter2 | tee ../linked ../named misnamed 0-huge >/dev/null
            ln -s ../named 0-symlink; ln ../linked 0-hard-link
            truncate -s 1T 0-huge
            mkfifo 0-fifo; mkdir -p 0-directory/inside; echo hunter2 >0-damaged
            { line Torn; line hunter2 | head -c 40; } >0-torn
            touch -d -2minutes 0-old-and-empty; touch 0-new-and-empty"#;
        shell(setup).await;

        tocsin.start().await;
        wait_for_scan(&tocsin).await;
        wait_for_scan(&tocsin).await;
        assert_eq!(tocsin.firing("alertname").await, ["Good", "Torn"]);
        let mut left = spooled();
        left.sort();
        assert_eq!(left, ["0-directory", "0-new-and-empty"]);

        assert_eq!(tocsin.metric("tocsin_pushes_rejected_total", &[]).await, Some(7.0));
        tocsin.wait_for_log(&["WARN", "discarded a file in the spool", "UID"]).await;
        assert!(!tocsin.log().contains("hunter2"), "{}", tocsin.log());
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn only_the_user_whose_run_failed_resolves_it() {
    with_spool(module_path!(), "only_the_user_whose_run_failed_resolves_it", async {
        let mut tocsin = on_default_port(TocsinBuilder::forwarding_to(&[])).build();
        for (uid, job) in [(1001, "false"), (1002, "true")] {
            run_as(&tocsin, uid, &format!("$WRAP {job}")).await;
        }
        tocsin.start().await;
        wait_until_taken().await;
        assert_eq!(tocsin.firing("alertname").await, ["Export"]);
        wait_for_finding(&tocsin, "UID 1002: Export: another user fired this alert").await;

        // The first success ends the other user's own failure, and the second has none to end.
        assert_eq!(run_as(&tocsin, 1002, "$WRAP false; $WRAP true").await, "");
        let printed = run_as(&tocsin, 1002, "$WRAP true").await;
        assert!(printed.contains("tocsin alert expire") && !printed.contains(SPOOL), "{printed}");
        assert_eq!((tocsin.firing("alertname").await.len(), spooled().len()), (1, 0));

        assert_eq!(run_as(&tocsin, 1001, "$WRAP true").await, "");
        assert_eq!(tocsin.firing("alertname").await, [""; 0]);
    })
    .await;
}

/// Runs the job with `program`, and returns true if its alert then fires.
async fn fires_after(tocsin: &Tocsin, uid: u32, program: &str) -> bool {
    run_as(tocsin, uid, &format!("$WRAP {program}")).await;
    !tocsin.firing("alertname").await.is_empty()
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_shared_alert_fires_until_every_user_has_succeeded() {
    with_spool(module_path!(), "a_shared_alert_fires_until_every_user_has_succeeded", async {
        let mut tocsin = on_default_port(TocsinBuilder::forwarding_to(&[])).start().await;
        for (uid, program) in [(1001, "false"), (0, "true"), (1002, "false"), (1001, "true")] {
            assert!(fires_after(&tocsin, uid, program).await, "{uid} {program}");
        }
        tocsin.crash_and_restart().await;
        assert!(!fires_after(&tocsin, 1002, "true").await);

        for uid in [0, 1001] {
            assert!(fires_after(&tocsin, uid, "false").await);
        }
        tocsin.command(&["alert", "expire", "Export"]).await;
        assert_eq!(tocsin.firing("alertname").await, [""; 0]);
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn only_a_members_run_from_a_terminal_is_a_test() {
    with_spool(module_path!(), "only_a_members_run_from_a_terminal_is_a_test", async {
        let mut tocsin = on_default_port(TocsinBuilder::forwarding_to(&[])).build();
        let on_terminal = |program: &str| format!(r#"script -qec "$WRAP {program}" /dev/null"#);
        run_as(&tocsin, 0, &on_terminal("false")).await;
        tocsin.start().await;
        wait_until_taken().await;
        assert_eq!(tocsin.firing("alertname").await, ["Export"]);
        assert!(!fires_after(&tocsin, 1001, "true").await);

        assert!(fires_after(&tocsin, 1001, "false").await);
        for (uid, is_firing) in [(1002, true), (0, false)] {
            run_as(&tocsin, uid, &on_terminal("true")).await;
            assert_eq!(tocsin.firing("alertname").await.len(), usize::from(is_firing), "{uid}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_job_in_a_user_namespace_is_its_outer_users() {
    with_spool(module_path!(), "a_job_in_a_user_namespace_is_its_outer_users", async {
        let mut tocsin = on_default_port(TocsinBuilder::forwarding_to(&[])).build();
        let printed = run_as(&tocsin, 1001, "unshare --map-root-user $WRAP false").await;
        assert!(printed.contains("The result waits"), "{printed}");
        run_as(&tocsin, 1002, "unshare --map-root-user $WRAP true").await;

        tocsin.start().await;
        wait_until_taken().await;
        assert_eq!(tocsin.firing("alertname").await, ["Export"]);
        run_as(&tocsin, 1001, "$WRAP true").await;
        assert_eq!(tocsin.firing("alertname").await, [""; 0]);
    })
    .await;
}

/// The lines that 0.14.0 writes, with shorter annotations.
#[tokio::test]
#[ignore = "needs root"]
async fn the_files_of_0_14_0_are_taken_by_their_times_before_newer_ones() {
    let name = "the_files_of_0_14_0_are_taken_by_their_times_before_newer_ones";
    with_spool(module_path!(), name, async {
        let mut tocsin = on_default_port(TocsinBuilder::new(ROUTING)).build();
        let setup = r#"cd /var/spool/tocsin
            at() { date -u -d "$1" +%FT%T.000Z; }
            line() { echo "[{\"labels\":{\"alertname\":\"$1\",\"instance\":\"db\"},\"annotations\":{\"summary\":\"x\"},$2}]"; }
            failed() { line $1 "\"startsAt\":\"$(at "$2")\",\"endsAt\":\"$(at 1year)\""; }
            succeeded() { failed $1 "$2"; line $1 "\"endsAt\":\"$(at "$2 -1minute")\""; }
            failed Repaired -2hours >0-b; succeeded Repaired -1hour >0-a
            succeeded Broken -2hours >0-c; failed Broken -1hour >0-d
            failed RepairedSince -1hour >0-e"#;
        shell(setup).await;
        run(&tocsin, "tocsin alert-on-failure RepairedSince instance=db -- true").await;

        tocsin.start().await;
        wait_until_taken().await;
        assert_eq!(tocsin.firing("alertname").await, ["Broken"]);
        assert_eq!(tocsin.metric("tocsin_pushes_rejected_total", &[]).await.unwrap_or(0.0), 0.0);
    })
    .await;
}
