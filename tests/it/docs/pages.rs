//! Checks that apply to every Markdown file: links, titles and paths.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use regex::Regex;

use super::markdown::{Page, files, read, root};

fn pages() -> Vec<PathBuf> {
    let pages = files(root(), "md");
    assert!(pages.contains(&root().join("docs/README.md")), "{pages:?}");
    pages
}

fn assert_none(problems: &[String]) {
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// The links and images of a page that stay in the repository, each as a file and an anchor.
fn links(path: &Path) -> Vec<(PathBuf, String)> {
    let code_span = Regex::new("`[^`]*`").expect("a regex");
    let link = Regex::new(r#"\]\(([^)\s]+)\)|\bsrc="([^"]+)""#).expect("a regex");
    let prose = Page::read(path).prose.join("\n");
    let prose = code_span.replace_all(&prose, "");
    let targets = link.captures_iter(&prose).map(|found| found.extract::<1>().1[0]);
    targets
        .filter(|target| !target.contains("://"))
        .map(|target| {
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let directory = path.parent().expect("a directory");
            let file = if file.is_empty() { path.to_owned() } else { directory.join(file) };
            (file, anchor.to_owned())
        })
        .collect()
}

/// Describes each of `links` whose file or anchor does not exist.
fn dead(source: &str, links: &[(PathBuf, String)]) -> Vec<String> {
    let is_live = |file: &Path, anchor: &str| {
        file.exists() && (anchor.is_empty() || Page::read(file).anchors().contains(anchor))
    };
    let dead = links.iter().filter(|(file, anchor)| !is_live(file, anchor));
    dead.map(|(file, anchor)| format!("{source}: {}#{anchor}", file.display())).collect()
}

#[test]
fn no_link_is_dead() {
    let dead = pages().into_iter().flat_map(|page| dead(&page.to_string_lossy(), &links(&page)));
    assert_none(&dead.collect::<Vec<_>>());
}

#[test]
fn every_page_has_a_title_and_is_reachable_from_the_index() {
    let canonical = |path: &Path| path.canonicalize().ok();
    let mut reached = BTreeSet::new();
    let mut queue = vec![root().join("docs/README.md")];
    while let Some(page) = queue.pop() {
        let is_page = page.extension().is_some_and(|extension| extension == "md");
        if is_page && canonical(&page).is_some_and(|page| reached.insert(page)) {
            queue.extend(links(&page).into_iter().map(|(file, _)| file));
        }
    }
    let mut problems = Vec::new();
    for page in files(&root().join("docs"), "md") {
        if !canonical(&page).is_some_and(|page| reached.contains(&page)) {
            problems.push(format!("no page links to {}", page.display()));
        }
        if !read(&page).starts_with("# ") {
            problems.push(format!("{} has no title", page.display()));
        }
    }
    assert_none(&problems);
}

/// A guide states an algorithm's effect, and does not send its reader to the algorithm.
#[test]
fn only_the_index_links_users_to_the_developer_pages() {
    let docs = root().join("docs").canonicalize().expect("the manual");
    let is_for_developers =
        |file: &Path| file.canonicalize().is_ok_and(|file| file.starts_with(docs.join("dev")));
    let mut pages = files(&docs, "md");
    pages.retain(|page| !is_for_developers(page) && *page != docs.join("README.md"));
    pages.push(root().join("README.md"));

    let mut problems = Vec::new();
    for page in pages {
        for (file, _) in links(&page).iter().filter(|(file, _)| is_for_developers(file)) {
            problems.push(format!("{} links to {}", page.display(), file.display()));
        }
    }
    assert_none(&problems);
}

/// Reports each path that the first group of `pattern` finds in `files` and that does not exist.
fn missing_paths(files: &[PathBuf], pattern: &str) -> Vec<String> {
    let pattern = Regex::new(pattern).expect("a regex");
    let placeholder = Regex::new("[A-Z]{4}").expect("a regex");
    let mut missing = Vec::new();
    for file in files {
        for found in pattern.captures_iter(&read(file)) {
            let path = found[1].trim_end_matches('.');
            let is_example = placeholder.is_match(&path.replace("README", ""));
            if !is_example && !root().join(path).exists() {
                missing.push(format!("{}: {path}", file.display()));
            }
        }
    }
    missing
}

#[test]
fn pages_name_paths_that_exist() {
    let path = r"[\s`=]((?:src|docs|tests|examples|packaging|benches|fuzz|\.ci)/[\w./-]*)";
    assert_none(&missing_paths(&pages(), path));
}

#[test]
fn sources_name_pages_that_exist() {
    let sources =
        ["rs", "js", "sh", "toml", "yml"].map(|extension| files(root(), extension)).concat();
    assert_none(&missing_paths(&sources, r#"(?:[\s`("]|\.\./|"/)(docs/[\w/-]+\.md)"#));
}

#[test]
fn the_readme_starts_with_what_tocsin_is() {
    assert!(read("README.md").starts_with("# tocsin\n\n**Prometheus-side notifier sidecar"));
}
