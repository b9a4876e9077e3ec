//! The open file limit, and how many concurrent notifications it allows.

/// Under `LimitNOFILE=infinity`, some programs run by `exec_configs` would loop over billions of
/// descriptors.
const MAX_OPEN_FILES: u64 = 65_536;
/// Descriptors budgeted per notification in flight: parallel IPv4 and IPv6 connection attempts,
/// idle pooled connections, and a share for the API, forwarding and the cluster.
const FILES_PER_REQUEST: u64 = 4;

/// Raises the open file limit, and returns how many notifications may be in flight at once.
pub(crate) fn max_requests() -> usize {
    let files = rlimit::increase_nofile_limit(MAX_OPEN_FILES).unwrap_or_else(|error| {
        tracing::warn!(
            component = "delivery",
            %error,
            "Cannot raise the open file limit (ulimit -n)"
        );
        rlimit::Resource::NOFILE.get_soft().unwrap_or(1024)
    });
    usize::try_from(files / FILES_PER_REQUEST).unwrap_or(usize::MAX)
}
