//! Differential tests: the same scripts of alerts, silences and reloads must give the same
//! notifications and API responses from tocsin as from Alertmanager. `docs/dev/testing.md`
//! explains how to run them and renew the recordings.

mod generator;
mod inputs;
mod player;
mod processes;
mod recording;
mod script;
mod transcript;
mod virtual_time;

use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use processes::Program;
use script::Script;
use transcript::Transcript;

/// The scripts that the release part `variants` runs. They cover what the virtual-time run leaves
/// out: gossip, flags, the HTTP server, reading files on reload, the journal and real timers.
const SUBSET: [&str; 9] = [
    "classic_mode",
    "cluster_of_three",
    "empty_labels",
    "hanging_receiver",
    "queries",
    "reload_bad",
    "reload_group_by",
    "restart_silence",
    "route_prefix",
];

/// How many scripts the long tests run at once.
const CONCURRENCY: usize = 6;

fn directory() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/differential")
}

fn script(name: &str) -> Script {
    let text = std::fs::read_to_string(directory().join(format!("{name}.txt")));
    Script::parse(name, &text.unwrap_or_else(|error| panic!("script {name}: {error}")))
}

/// All scripts, or those whose name contains `TOCSIN_DIFFERENTIAL`.
fn scripts() -> Vec<Script> {
    let filter = std::env::var("TOCSIN_DIFFERENTIAL").unwrap_or_default();
    let mut names: Vec<String> = std::fs::read_dir(directory())
        .expect("the scripts")
        .map(|entry| entry.expect("an entry").file_name().into_string().expect("a name"))
        .filter_map(|file| Some(file.strip_suffix(".txt")?.to_owned()))
        .filter(|name| name.contains(&filter))
        .collect();
    assert!(!names.is_empty(), "no script's name contains TOCSIN_DIFFERENTIAL={filter}");
    names.sort();
    names.iter().map(|name| script(name)).collect()
}

/// Compares a transcript with Alertmanager's recording, or with the script's summary where tocsin
/// deliberately differs.
fn check(program: Program, script: &Script, transcript: &Transcript) -> Result<(), String> {
    let recording = recording::read(script)?;
    let result = match (program, &script.upstream) {
        (Program::Tocsin, Some(_)) => transcript.check_summary(&script.expected),
        _ => transcript.check_against(&recording),
    };
    result.map_err(|error| format!("{}: {program:?} {error}", script.name))
}

/// A run that differs is reported as a stall if the machine stalled during it.
async fn compare_process(program: Program, script: &Script) -> Result<(), String> {
    let matches = |transcript: &Transcript| check(program, script, transcript).is_ok();
    check(program, script, &processes::run(program, script, matches).await?)
}

async fn compare_processes(script: Script) -> Result<(), String> {
    let (alertmanager, tocsin) = tokio::join!(
        compare_process(Program::Alertmanager, &script),
        compare_process(Program::Tocsin, &script)
    );
    alertmanager.and(tocsin)
}

async fn record(script: Script) -> Result<(), String> {
    let transcript = processes::run(Program::Alertmanager, &script, |_| false).await?;
    recording::write(&script, &transcript);
    recording::read(&script).map(drop)
}

async fn run_concurrently<F>(run: impl Fn(Script) -> F) -> Vec<Result<(), String>>
where
    F: Future<Output = Result<(), String>> + Send + 'static,
{
    let permits = Arc::new(Semaphore::new(CONCURRENCY));
    let mut tasks = JoinSet::new();
    for script in scripts() {
        let permit = Arc::clone(&permits).acquire_owned().await.expect("a permit");
        let run = run(script);
        tasks.spawn(async move {
            let _permit = permit;
            run.await
        });
    }
    tasks.join_all().await
}

#[track_caller]
fn assert_all_passed(results: Vec<Result<(), String>>) {
    let total = results.len();
    let errors: Vec<String> = results.into_iter().filter_map(Result::err).collect();
    assert!(
        errors.is_empty(),
        "{} of {total} scripts failed:\n{}",
        errors.len(),
        errors.join("\n")
    );
}

#[tokio::test(start_paused = true)]
async fn the_engine_matches_the_recordings_of_alertmanager() {
    let mut results = Vec::new();
    for script in scripts() {
        println!("running {}", script.name);
        results.push(check(Program::Tocsin, &script, &virtual_time::run(&script).await));
    }
    assert_all_passed(results);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn real_processes_match_a_subset_of_the_recordings() {
    let mut results = Vec::new();
    for name in SUBSET {
        results.push(compare_processes(script(name)).await);
    }
    assert_all_passed(results);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn long_real_processes_match_all_recordings() {
    assert_all_passed(run_concurrently(compare_processes).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "long"]
async fn long_renew_the_recordings() {
    assert_all_passed(run_concurrently(record).await);
}
