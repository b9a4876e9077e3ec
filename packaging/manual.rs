//! Writes the man pages and shell completions to a directory, from the same definition as `--help`.
//!
//! This is a Cargo example, so that the generator crates are not dependencies of tocsin.

use std::error::Error;
use std::path::PathBuf;

use clap_complete::Shell;

fn main() -> Result<(), Box<dyn Error>> {
    let directory = PathBuf::from(std::env::args_os().nth(1).ok_or("usage: manual DIR")?);
    std::fs::create_dir_all(&directory)?;
    let mut command = tocsin::command();
    for shell in [Shell::Bash, Shell::Fish, Shell::Zsh] {
        clap_complete::generate_to(shell, &mut command, "tocsin", &directory)?;
    }
    clap_mangen::generate_to(command, &directory)?;
    Ok(())
}
