//! Transcripts of the real Alertmanager, checked in as JSON lines: a header, then one line for each
//! entry.

use std::path::PathBuf;

use serde_json::{Value, json};

use super::script::Script;
use super::transcript::Transcript;
use crate::harness::Release;

fn path(script: &Script) -> PathBuf {
    super::directory().join(format!("recorded/{}.jsonl", script.name))
}

fn header(script: &Script) -> Value {
    json!({ "alertmanager": Release::Newest.package().version, "input_hash": script.input_hash })
}

pub(super) fn write(script: &Script, transcript: &Transcript) {
    let entries = transcript.0.iter().map(|entry| serde_json::to_string(entry).expect("JSON"));
    let lines: Vec<String> = std::iter::once(header(script).to_string()).chain(entries).collect();
    std::fs::write(path(script), lines.join("\n") + "\n").expect("a writable recording");
}

/// Fails if the recording is missing, is of another version of the script, or contradicts the
/// script's summary.
pub(super) fn read(script: &Script) -> Result<Transcript, String> {
    let name = &script.name;
    let advice = "Renew it as docs/dev/testing.md describes.";
    let text = std::fs::read_to_string(path(script))
        .map_err(|error| format!("{name}: cannot read the recording: {error}. {advice}"))?;
    let mut lines = text.lines();
    let header: Value = serde_json::from_str(lines.next().unwrap_or_default()).unwrap_or_default();
    if header["input_hash"] != json!(script.input_hash) {
        return Err(format!("{name}: the recording is of another script. {advice}"));
    }
    let entries = lines.map(serde_json::from_str).collect::<Result<_, _>>();
    let transcript =
        Transcript(entries.map_err(|error| format!("{name}: invalid recording: {error}"))?);
    transcript
        .check_summary(script.upstream.as_ref().unwrap_or(&script.expected))
        .map_err(|error| format!("{name}: the recording contradicts the script; {error}"))?;
    Ok(transcript)
}
