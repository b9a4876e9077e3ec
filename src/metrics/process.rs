//! The standard `process_*` metrics.

use std::collections::HashMap;
use std::fs::{read_dir, read_to_string};

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use rlimit::Resource;
use rustix::param::{clock_ticks_per_second, page_size};

use super::family::Families;

/// Reads the values from `/proc` on each scrape.
#[derive(Debug)]
pub struct ProcessMetrics(Vec<Desc>);

/// A metric's name, help text and current value. Names ending in `_total` are counters.
type Reading = (&'static str, &'static str, Option<f64>);

impl ProcessMetrics {
    /// Creates the collector.
    ///
    /// # Errors
    ///
    /// A metric name is invalid.
    pub fn new() -> prometheus::Result<Self> {
        let describe = |(name, help, _): Reading| {
            Desc::new(name.to_owned(), help.to_owned(), Vec::new(), HashMap::new())
        };
        readings().into_iter().map(describe).collect::<prometheus::Result<_>>().map(Self)
    }
}

impl Collector for ProcessMetrics {
    fn desc(&self) -> Vec<&Desc> {
        self.0.iter().collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let mut families = Families::default();
        for (name, help, value) in readings() {
            match value {
                Some(total) if name.ends_with("_total") => families.counter(name, help, total),
                Some(value) => families.gauge(name, help, value),
                None => {}
            }
        }
        families.0
    }
}

fn readings() -> [Reading; 10] {
    let stat = read_to_string("/proc/self/stat").unwrap_or_default();
    // The second field is the command name in parentheses, which may contain any character.
    let fields: Vec<&str> =
        stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
    // Fields are numbered as in proc_pid_stat(5).
    let field = |number: usize| fields.get(number - 3)?.parse::<f64>().ok();
    let ticks = clock_ticks_per_second() as f64;
    let seconds = |number| Some(field(number)? / ticks);

    let limit = |resource: Resource| resource.get_soft().ok().map(|limit| limit as f64);
    let files = read_dir("/proc/self/fd").ok().map(|files| files.count() as f64);
    let [received, sent] = network();

    [
        (
            "process_cpu_seconds_total",
            "CPU seconds that tocsin has used, in user and kernel mode together.",
            seconds(14).zip(seconds(15)).map(|(user, system)| user + system),
        ),
        ("process_open_fds", "File descriptors that tocsin currently holds.", files),
        (
            "process_max_fds",
            "Soft limit on file descriptors (RLIMIT_NOFILE).",
            limit(Resource::NOFILE),
        ),
        (
            "process_virtual_memory_bytes",
            "Address space that tocsin has mapped, in bytes.",
            field(23),
        ),
        (
            "process_virtual_memory_max_bytes",
            "Soft limit on address space (RLIMIT_AS), in bytes.",
            limit(Resource::AS),
        ),
        (
            "process_resident_memory_bytes",
            "Physical memory (RSS) that tocsin occupies, in bytes.",
            field(24).map(|pages| pages * page_size() as f64),
        ),
        (
            "process_start_time_seconds",
            "Unix timestamp at which tocsin started.",
            seconds(22).zip(booted_at()).map(|(since, boot)| boot + since),
        ),
        ("process_threads", "Kernel threads that tocsin currently runs.", field(20)),
        (
            "process_network_receive_bytes_total",
            "Incoming IPv4 bytes of all processes in tocsin's network namespace.",
            received,
        ),
        (
            "process_network_transmit_bytes_total",
            "Outgoing IPv4 bytes of all processes in tocsin's network namespace.",
            sent,
        ),
    ]
}

/// The boot time in Unix seconds.
fn booted_at() -> Option<f64> {
    let stat = read_to_string("/proc/stat").ok()?;
    stat.lines().find_map(|line| line.strip_prefix("btime "))?.trim().parse().ok()
}

/// Returns the bytes received and sent. Linux counts them only per network namespace, so they
/// include other processes.
fn network() -> [Option<f64>; 2] {
    let counts = read_to_string("/proc/self/net/netstat").unwrap_or_default();
    let mut lines = counts.lines().filter_map(|line| line.strip_prefix("IpExt: "));
    let (Some(names), Some(values)) = (lines.next(), lines.next()) else { return [None, None] };
    ["InOctets", "OutOctets"].map(|wanted| {
        let index = names.split(' ').position(|name| name == wanted)?;
        values.split(' ').nth(index)?.parse().ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_plausible_values_for_this_process() {
        let reading = |wanted: &str| {
            let found = readings().into_iter().find(|(name, ..)| *name == wanted);
            found.and_then(|(.., value)| value).unwrap_or_else(|| panic!("no {wanted}"))
        };
        assert!(reading("process_start_time_seconds") > booted_at().unwrap());
        assert!(reading("process_resident_memory_bytes") > 1e6);
        assert!(reading("process_virtual_memory_bytes") > reading("process_resident_memory_bytes"));
        assert!(reading("process_open_fds") >= 3.0);
        assert!(reading("process_open_fds") < reading("process_max_fds"));
        assert!(reading("process_threads") >= 1.0);
        let before = reading("process_cpu_seconds_total");
        while reading("process_cpu_seconds_total") <= before {}
        assert_eq!(ProcessMetrics::new().unwrap().collect().len(), 10);
    }
}
