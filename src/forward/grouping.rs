//! Reads how an Alertmanager groups alerts, from the configuration in its status.
//!
//! Alertmanager prints that configuration in one fixed style, so a scan of its lines suffices.
//! Anything unexpected yields no labels, which means that any two alerts may share a group.

use crate::model::{Grouping, parse_duration};

/// In `group_by`, all labels.
const ALL_LABELS: &str = "'...'";

pub(super) fn read_grouping(config: &str) -> Grouping {
    let route = config.lines().skip_while(|line| *line != "route:").skip(1);
    let mut lines = route.take_while(|line| line.starts_with(' ')).peekable();

    let mut root_interval = Grouping::default().interval;
    let (mut intervals, mut lists, mut has_root_list) = (Vec::new(), Vec::new(), false);
    while let Some(line) = lines.next() {
        let field = line.trim_start_matches([' ', '-']);
        let indent = line.len() - field.len();
        let is_root = indent == 2;

        if field.starts_with("group_by:") {
            let bullet = format!("{:indent$}- ", "");
            let items = std::iter::from_fn(|| lines.next_if(|line| line.starts_with(&bullet)));
            lists.push(Vec::from_iter(items.map(|item| &item[bullet.len()..])));
            has_root_list |= is_root;
        } else if let Some(Ok(interval)) =
            field.strip_prefix("group_interval: ").map(parse_duration)
        {
            if is_root {
                root_interval = interval;
            }
            intervals.push(interval);
        }
    }

    let labels = if has_root_list { common_labels(lists) } else { Vec::new() };
    Grouping {
        labels: labels.into_iter().map(Into::into).collect(),
        interval: intervals.into_iter().fold(root_interval, Ord::max),
    }
}

fn common_labels(mut lists: Vec<Vec<&str>>) -> Vec<&str> {
    lists.retain(|list| !list.contains(&ALL_LABELS));
    let mut common = lists.pop().unwrap_or_else(|| vec!["alertname"]);
    common.retain(|label| lists.iter().all(|list| list.contains(label)));
    common
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_labels_of_every_route_count_and_the_longest_interval() {
        let both = "  group_by:\n  - alertname\n  - job\n  continue: false\n";
        let child = |fields: &str| format!("{both}  routes:\n  - receiver: a\n{fields}");
        for (route, labels, minutes) in [
            (format!("{both}  group_interval: 1m\n"), "alertname job", 1),
            (
                child("    group_by:\n    - job\n    group_interval: 1m\n  - receiver: b\n"),
                "job",
                5,
            ),
            (child("  - group_by:\n    - '...'\n    group_interval: 1h\n"), "alertname job", 60),
            (child("    group_by: [job]\n"), "", 5),
            ("  group_by:\n  - '...'\n".to_owned(), "alertname", 5),
            ("  routes:\n  - group_by:\n    - job\n".to_owned(), "", 5),
        ] {
            let config = format!("global:\n  a: b\nroute:\n{route}receivers:\n- group_by:\n");
            let grouping = read_grouping(&config);
            let found = (grouping.labels.join(" "), grouping.interval.as_secs() / 60);
            assert_eq!(found, (labels.to_owned(), minutes), "{route}");
        }
    }
}
