//! The groups in `/etc/group`. A static binary cannot ask a directory service, such as LDAP.

use std::fs;

use crate::net::NetError;

/// The ID of a group that is given by name or number.
pub(crate) fn group_id(name: &str) -> Result<u32, NetError> {
    name.parse()
        .ok()
        .or_else(|| find_group(&read("/etc/group"), name))
        .ok_or_else(|| NetError::UnknownGroup { group: name.to_owned() })
}

/// The name of a group, or its ID if it has none.
pub(crate) fn group_name(group: u32) -> String {
    let groups = read("/etc/group");
    let entry = with_id(&groups, group).next();
    entry.map_or_else(|| group.to_string(), |[name, ..]| name.to_owned())
}

/// Returns true if this is the user's primary group, or lists the user.
pub(crate) fn is_in_group(user: u32, group: u32) -> bool {
    is_member(&read("/etc/passwd"), &read("/etc/group"), user, group)
}

/// The ID as which the kernel shows a user who is not mapped into this process's user namespace.
/// `None` if every user is mapped.
pub(crate) fn unmapped_user() -> Option<u32> {
    const DEFAULT: u32 = 65534;
    let overflow = || read("/proc/sys/kernel/overflowuid").trim().parse().unwrap_or(DEFAULT);
    lacks_users(&fs::read_to_string("/proc/self/uid_map").ok()?).then(overflow)
}

/// Each line of `uid_map` ends with the length of its range.
fn lacks_users(map: &str) -> bool {
    let lengths =
        map.lines().filter_map(|line| line.split_whitespace().last()?.parse::<u64>().ok());
    lengths.sum::<u64>() < u32::MAX.into()
}

/// An image may lack these files, and a user's full name may be in any encoding.
fn read(path: &str) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

fn is_member(users: &str, groups: &str, user: u32, group: u32) -> bool {
    let members = || with_id(groups, group).flat_map(|[.., members]| members.split(','));
    with_id(users, user).any(|[name, _, _, primary]| {
        primary.parse() == Ok(group) || members().any(|member| member.trim() == name)
    })
}

pub(super) fn find_group(groups: &str, name: &str) -> Option<u32> {
    entries(groups).find(|entry| entry[0] == name)?[2].parse().ok()
}

fn with_id(file: &str, id: u32) -> impl Iterator<Item = [&str; 4]> {
    entries(file).filter(move |entry| entry[2].parse() == Ok(id))
}

/// The first fields of each line: `name:password:GID:members`, or `name:password:UID:GID`.
fn entries(file: &str) -> impl Iterator<Item = [&str; 4]> {
    file.lines().filter(|line| !line.starts_with('#')).map(|line| {
        let mut fields = line.split(':').map(str::trim);
        std::array::from_fn(|_| fields.next().unwrap_or_default())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_listed_or_has_the_group_as_its_primary_one() {
        let users = "ann:x:1:1::/:\nanna:x:2:2::/:\nbo:x:3:900::/:\ncy:x:4:4::/:\n#di:x:5:900::/:";
        let groups = "other:x:901:ann\ntocsin:x:900:anna,cy\nempty:x:902:";
        let members =
            |group| Vec::from_iter((0..7).filter(|id| is_member(users, groups, *id, group)));
        assert_eq!(members(900), [2, 3, 4]);
        assert!(members(902).is_empty());
    }

    #[test]
    fn only_a_full_map_has_every_user() {
        assert!(!lacks_users("         0          0 4294967295\n"));
        assert!(!lacks_users("0 0 1000\n1000 1000 4294966295\n"));
        assert!(lacks_users("0 4000 1\n1 100000 65536\n"));
    }
}
