//! Exec: runs a program with the webhook JSON on standard input. Requires `--notify.allow-exec`.
//!
//! There is no shell, and alert data never becomes an argument or variable. The program inherits
//! tocsin's environment plus the configured variables. It is killed at its timeout; its own
//! children are not.
//!
//! Exit code 0 is success. 64, 65 and 78 (`EX_USAGE`, `EX_DATAERR` and `EX_CONFIG` in sysexits) are
//! permanent failures. Other codes, signals and timeouts are retried.

use std::collections::BTreeMap;
use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, Command};

use crate::config::Secret;
use crate::config::alertmanager::ExecConfig;
use crate::model::{FailureReason, format_duration};
use crate::net::blocking::run_blocking;
use crate::notify::attempt::Attempt;
use crate::notify::failure::Failure;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::webhook_message;

/// The webhook message version.
const VERSION: &str = "4";
const PERMANENT_EXIT_CODES: [i32; 3] = [64, 65, 78];
/// Output beyond this is discarded.
const MAX_OUTPUT_BYTES: usize = 64 * 1024;
/// How long to keep reading after the program exits. Its children may hold the pipes open.
const OUTPUT_DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) struct Exec {
    program: String,
    arguments: Vec<String>,
    environment: BTreeMap<String, Secret>,
    timeout: Duration,
    max_alerts: usize,
}

impl Exec {
    pub(super) fn new(config: &ExecConfig, build: &Build<'_>) -> Result<Self, BuildError> {
        let unusable = |message: &str| BuildError::Unusable(message.to_owned());
        if !build.context.allow_exec {
            return Err(unusable(
                "exec receivers are disabled: start tocsin with --notify.allow-exec",
            ));
        }
        let (program, arguments) =
            config.command.split_first().ok_or_else(|| unusable("command is empty"))?;
        Ok(Self {
            program: program.clone(),
            arguments: arguments.to_vec(),
            environment: config.environment.clone(),
            timeout: config.timeout,
            max_alerts: usize::try_from(config.max_alerts).unwrap_or(usize::MAX),
        })
    }

    fn spawn(&self) -> io::Result<Child> {
        Command::new(&self.program)
            .args(&self.arguments)
            .envs(self.environment.iter().map(|(name, value)| (name, value.expose())))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
    }

    fn check_exit(
        &self,
        status: ExitStatus,
        stdout: String,
        stderr: &str,
    ) -> Result<Delivered, Failure> {
        if status.success() {
            return Ok(Delivered::with_body(stdout));
        }
        let error = format!("{}: {status}: {}", self.program, stderr.trim());
        let is_permanent = status.code().is_some_and(|code| PERMANENT_EXIT_CODES.contains(&code));
        Err(if is_permanent { Failure::permanent(error) } else { Failure::retryable(error) })
    }
}

impl Notifier for Exec {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let input = webhook_message::json(attempt, VERSION, &BTreeMap::new());
        for value in self.environment.values() {
            attempt.add_secret(value);
        }
        attempt.permit_sending()?;
        // This waits until the program is loaded, and its disk may hang.
        let child =
            run_blocking(|| self.spawn()).map_err(|error| spawn_failure(&self.program, &error))?;
        match tokio::time::timeout(self.timeout, run(child, input)).await {
            Ok(Ok((status, stdout, stderr))) => self.check_exit(status, stdout, &stderr),
            Ok(Err(error)) => Err(Failure::retryable(format!("{}: {error}", self.program))),
            Err(_elapsed) => {
                let limit = format_duration(self.timeout);
                Err(Failure::retryable(format!(
                    "{}: timed out after {limit} and was killed",
                    self.program
                ))
                .with_reason(FailureReason::ContextDeadlineExceeded)
                .unconfirmed())
            }
        }
    }

    fn max_alerts(&self) -> usize {
        self.max_alerts
    }
}

fn spawn_failure(program: &str, error: &io::Error) -> Failure {
    let text = format!("cannot run {program}: {error}");
    match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied => Failure::permanent(text),
        _ => Failure::retryable(text),
    }
}

/// Waits for the program. Returns its exit status, stdout and stderr.
async fn run(mut child: Child, input: Vec<u8>) -> io::Result<(ExitStatus, String, String)> {
    let stdin = child.stdin.take();
    let stdout = child.stdout.take();
    let stderr = child.stderr.take();
    let write = async {
        if let Some(mut stdin) = stdin {
            // The program may exit without reading its input.
            stdin.write_all(&input).await.ok();
        }
    };

    let mut out = Vec::new();
    let mut err = Vec::new();
    let status = {
        let read = async {
            // The pipes are served concurrently, because a program that fills one of them blocks.
            tokio::join!(write, drain(stdout, &mut out), drain(stderr, &mut err));
        };
        let mut read = std::pin::pin!(read);
        tokio::select! {
            status = child.wait() => {
                tokio::time::timeout(OUTPUT_DRAIN_TIMEOUT, &mut read).await.ok();
                status
            }
            () = &mut read => child.wait().await,
        }?
    };

    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Ok((status, text(&out), text(&err)))
}

/// Reads to the end, keeping the first [`MAX_OUTPUT_BYTES`].
async fn drain(from: Option<impl AsyncRead + Unpin>, kept: &mut Vec<u8>) {
    let Some(mut from) = from else { return };
    let mut chunk = [0; 4096];
    while let Ok(length) = from.read(&mut chunk).await {
        let bytes = chunk.get(..length).unwrap_or_default();
        if bytes.is_empty() {
            return;
        }
        let capacity = MAX_OUTPUT_BYTES.saturating_sub(kept.len()).min(bytes.len());
        kept.extend_from_slice(bytes.get(..capacity).unwrap_or_default());
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use crate::notify::context::NotifyContext;
    use crate::notify::notifier::BuildError;
    use crate::notify::testing::{self, firing, mixed, with_long_text};
    use crate::notify::{Delivered, Failure, Integration};

    fn built(yaml: &str, allow_exec: bool) -> Result<Integration, BuildError> {
        let context = NotifyContext { allow_exec, ..(*testing::context()).clone() };
        Integration::new("team", &testing::receiver(yaml).integrations[0], &Arc::new(context))
    }

    /// Runs `script` through `/bin/sh`, because the integration itself uses no shell.
    async fn run(
        script: &str,
        keys: &str,
        notification: crate::model::Notification,
    ) -> Result<Delivered, Failure> {
        let command = serde_json::to_string(&["/bin/sh", "-c", script, "name", "$(id)"]).unwrap();
        let yaml = format!("exec_configs: [{{command: {command}{keys}}}]");
        testing::attempt(&built(&yaml, true).unwrap(), notification).await
    }

    fn path(directory: &Path) -> String {
        directory.join("out").display().to_string()
    }

    #[tokio::test]
    async fn is_disabled_by_default() {
        let integration = built("exec_configs: [{command: [/bin/true]}]", false).unwrap();
        assert!(
            integration.broken_reason().unwrap().contains("--notify.allow-exec"),
            "{integration:?}"
        );
        let failure = testing::attempt(&integration, firing()).await.unwrap_err();
        assert!(!failure.retry && failure.error.contains("--notify.allow-exec"), "{failure:?}");
    }

    #[tokio::test]
    async fn the_program_gets_the_webhooks_json() {
        let directory = tempfile::tempdir().unwrap();
        let out = path(directory.path());
        let script = format!("cat > {out}; echo \"$1 $ROOM\"");
        let response =
            run(&script, ", max_alerts: 1, environment: {ROOM: '{{ .x }}'}", mixed()).await;
        // Arguments are not expanded, and echoed variables are redacted.
        assert_eq!(response.unwrap().response_text(), "$(id) <redacted>\n");
        let sent = testing::send("webhook_configs: [{url: '$URL/', max_alerts: 1}]", mixed()).await;
        assert_eq!(std::fs::read_to_string(out).unwrap(), sent.body());
    }

    #[tokio::test]
    async fn exit_status_decides_the_retry() {
        for (script, retry, error) in [
            ("echo no >&2; exit 64", false, "/bin/sh: exit status: 64: no"),
            ("echo $TOKEN >&2; exit 64", false, "/bin/sh: exit status: 64: <redacted>"),
            ("exit 65", false, "/bin/sh: exit status: 65: "),
            ("exit 78", false, "/bin/sh: exit status: 78: "),
            ("echo busy >&2; exit 75", true, "/bin/sh: exit status: 75: busy"),
            ("exit 1", true, "/bin/sh: exit status: 1: "),
            ("kill -9 $$", true, "/bin/sh: signal: 9 (SIGKILL): "),
        ] {
            let failure =
                run(script, ", environment: {TOKEN: hunter2}", firing()).await.unwrap_err();
            assert_eq!((failure.retry, failure.error.as_str()), (retry, error));
        }
        let yaml = "exec_configs: [{command: [/no/such/program]}]";
        let failure = testing::attempt(&built(yaml, true).unwrap(), firing()).await.unwrap_err();
        assert!(
            !failure.retry && failure.error.starts_with("cannot run /no/such/program: "),
            "{failure:?}"
        );
    }

    /// Covers a program that ignores its input, one with huge output and one that leaves a child
    /// running.
    #[tokio::test]
    async fn misbehaving_programs_do_not_hang_the_attempt() {
        run("exec 0<&-; exit 0", "", with_long_text(200_000)).await.unwrap();
        let response = run("head -c 1000000 /dev/zero | tr '\\0' x; echo", "", firing())
            .await
            .unwrap()
            .response_text();
        assert_eq!(response.len(), super::MAX_OUTPUT_BYTES);
        let started = tokio::time::Instant::now();
        assert_eq!(
            run("sleep 15 & echo done", ", timeout: 14s", firing()).await.unwrap().response_text(),
            "done\n"
        );
        assert!(started.elapsed() < std::time::Duration::from_secs(14));
    }

    #[tokio::test]
    async fn the_timeout_kills_the_program() {
        let directory = tempfile::tempdir().unwrap();
        let out = path(directory.path());
        let script = format!("echo $$ > {out}; exec sleep 600");
        let failure = run(&script, ", timeout: 1s", firing()).await.unwrap_err();
        assert!(failure.retry, "{failure:?}");
        assert_eq!(failure.error, "/bin/sh: timed out after 1s and was killed");
        let process = std::fs::read_to_string(out).unwrap();
        let process = format!("/proc/{}/stat", process.trim());
        let has_exited =
            || std::fs::read_to_string(&process).map_or(true, |stat| stat.contains(" Z "));
        tokio::time::timeout(std::time::Duration::from_secs(30), async {
            while !has_exited() {
                tokio::time::sleep(std::time::Duration::from_millis(10)).await;
            }
        })
        .await
        .expect("the program ends");
    }
}
