//! Writes the man pages to a directory, from the same definition as `--help`.
//!
//! This is a Cargo example, so that the generator crate is not a dependency of tocsin.

use std::error::Error;
use std::path::PathBuf;

fn main() -> Result<(), Box<dyn Error>> {
    let directory = PathBuf::from(std::env::args_os().nth(1).ok_or("usage: manual DIR")?);
    std::fs::create_dir_all(&directory)?;
    clap_mangen::generate_to(tocsin::command(), &directory)?;
    Ok(())
}
