//! The local host name.

/// Returns the kernel's host name, if it has one.
#[must_use]
pub fn host_name() -> Option<String> {
    let uname = rustix::system::uname();
    let name = uname.nodename().to_str().ok()?;
    Some(name.trim().to_owned()).filter(|name| !name.is_empty())
}
