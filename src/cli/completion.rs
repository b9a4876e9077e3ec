//! `tocsin completion`: shell completions, from the same definition as `--help`.

use std::process::ExitCode;

use clap::Args;
use clap_complete::Shell;

/// Print a completion script for a shell.
///
/// For bash, add `source <(tocsin completion bash)` to ~/.bashrc.
#[derive(Debug, Args)]
pub(super) struct Completion {
    /// The shell that will load the script.
    #[arg(value_name = "SHELL", value_enum)]
    shell: Shell,
}

impl Completion {
    pub(super) fn run(self, mut program: clap::Command) -> anyhow::Result<ExitCode> {
        // The generator panics if it writes to a closed pipe.
        let mut script = Vec::new();
        clap_complete::generate(self.shell, &mut program, "tocsin", &mut script);
        print!("{}", String::from_utf8(script)?);
        Ok(ExitCode::SUCCESS)
    }
}
