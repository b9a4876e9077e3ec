//! The shape of the sources: which room uses which, the map for readers, and the crates that must be there.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn sources(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory).expect("a folder of sources") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            found.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// Whether a file holds tests only: they may put a room together with those around it.
fn is_test(file: &Path) -> bool {
    file.file_name().is_some_and(|name| name == "tests.rs")
        || file.components().any(|part| part.as_os_str().to_string_lossy().ends_with("tests"))
}

/// The rows of the table under `header`, as cells without the outer bars.
fn table(text: &str, header: &str) -> Vec<Vec<String>> {
    text.lines()
        .skip_while(|line| !line.starts_with(header))
        .skip(2)
        .take_while(|line| line.starts_with('|'))
        .map(|line| line.trim_matches('|').split('|').map(|cell| cell.trim().to_owned()).collect())
        .collect()
}

/// The words between backquotes.
fn quoted(cell: &str) -> Vec<&str> {
    cell.split('`').skip(1).step_by(2).collect()
}

/// Identifiers, `::` and single punctuation characters.
static TOKEN: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\w+|::|\S").expect("a regex"));

/// The first segment of each path that starts at `tokens[0]`: one name, or one for each member of a `{…}` group.
fn first_segments<'a>(tokens: &[&'a str]) -> Vec<&'a str> {
    if tokens.first() != Some(&"{") {
        return tokens.first().copied().into_iter().collect();
    }
    let mut segments = Vec::new();
    // For each open brace: whether it continues a longer path.
    let mut open = vec![false];
    for pair in tokens.windows(2) {
        match pair[1] {
            "{" => open.push(pair[0] == "::"),
            "}" if open.len() == 1 => break,
            "}" => drop(open.pop()),
            name if [",", "{"].contains(&pair[0]) && !open.contains(&true) => segments.push(name),
            _ => {}
        }
    }
    segments
}

/// The names that a source takes from the crate root, through `crate::` or a chain of `super::`. `depth` is the number of
/// segments in the file's module path.
fn top_level_names(source: &str, depth: usize) -> Vec<&str> {
    let mut code = Vec::new();
    // The depth at each token. rustfmt opens and closes an inline module in the first column.
    let mut depths = Vec::new();
    let mut in_inline_module = false;
    for line in source.lines() {
        let is_module = line.ends_with('{') && line.split(' ').take(2).any(|word| word == "mod");
        in_inline_module = line != "}" && (in_inline_module || is_module);
        // Doc comments stay: their links are paths too.
        let is_comment = line.trim_start().starts_with("// ");
        code.extend(TOKEN.find_iter(line).map(|token| token.as_str()).filter(|_| !is_comment));
        depths.resize(code.len(), depth + usize::from(in_inline_module));
    }
    let mut names = Vec::new();
    for (at, depth) in depths.into_iter().enumerate() {
        let rest = &code[at..];
        let supers = rest.chunks(2).take_while(|pair| *pair == ["super", "::"]).count();
        if rest.starts_with(&["crate", "::"]) {
            names.extend(first_segments(&rest[2..]));
        } else if supers == depth {
            names.extend(first_segments(&rest[2 * supers..]));
        }
    }
    names
}

#[test]
fn the_layer_check_sees_every_form_of_path() {
    for (source, depth, expected) in [
        ("use crate::a::B;", 2, "a"),
        ("let x = crate::a::f(crate::b::g());", 2, "a b"),
        ("use crate::{a, b::c, d as e};", 2, "a b d"),
        (
            "use crate::{\n    a::{x, y::{z}},\n    // why, and so\n    b,\n};\nuse std::{c, d};",
            2,
            "a b",
        ),
        ("use crate::{{a, b}, c};", 2, "a b c"),
        ("use crate::*;", 2, "*"),
        ("use super::a;\nuse super::super::{b, c};", 2, "b c"),
        (
            "use super::a;\nmod tests {\n    use super::b;\n    use super::super::c;\n}\nuse super::d;",
            1,
            "a c d",
        ),
        ("pub(crate) fn f() {}\npub(super) fn g() {}", 1, ""),
    ] {
        assert_eq!(top_level_names(source, depth).join(" "), expected, "{source}");
    }
}

#[test]
fn every_fuzz_target_has_seeds() {
    let targets = sources(&root().join("fuzz/fuzz_targets"));
    assert!(!targets.is_empty());
    for target in targets {
        let corpus = root().join("fuzz/corpus").join(target.file_stem().expect("a name"));
        let has_seeds = std::fs::read_dir(&corpus).is_ok_and(|mut seeds| seeds.next().is_some());
        assert!(has_seeds, "{} has no seeds", corpus.display());
    }
}

#[test]
fn rooms_use_only_the_rooms_that_they_may() {
    let page = read("docs/rooms.md");
    let allowed: BTreeMap<String, Vec<String>> = table(&page, "| room |")
        .into_iter()
        .map(|row| {
            let may_use = row[2].split(',').map(|room| room.trim().to_owned()).collect();
            (row[0].trim_matches('`').to_owned(), may_use)
        })
        .collect();
    let mut wrong = Vec::new();
    for entry in std::fs::read_dir(root().join("src")).expect("the sources") {
        let path = entry.expect("an entry").path();
        let room = path.file_stem().expect("a name").to_string_lossy().into_owned();
        if room == "lib" || room == "main" {
            continue;
        }
        let Some(may_use) = allowed.get(&room) else {
            wrong.push(format!("the room {room} is not in docs/rooms.md"));
            continue;
        };
        let files = if path.is_dir() { sources(&path) } else { vec![path] };
        for file in files.into_iter().filter(|file| !is_test(file)) {
            let relative = file.strip_prefix(root().join("src")).expect("a source");
            let depth = relative.components().count() - usize::from(file.ends_with("mod.rs"));
            for used in top_level_names(&read(&file), depth) {
                if used != room && !may_use.iter().any(|allowed| allowed == used) {
                    wrong.push(format!("{}: {room} may not use {used}", file.display()));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn the_map_leads_to_what_exists() {
    let page = read("docs/map.md");
    let rows = table(&page, "| theirs |");
    assert!(rows.len() >= 8);
    for row in rows {
        let words = quoted(&row[1]);
        let (place, names) = words.split_first().expect("a place");
        let place = root().join(place);
        let files = if place.is_dir() { sources(&place) } else { vec![place.clone()] };
        let text: String = files
            .iter()
            .map(|file| {
                std::fs::read_to_string(file)
                    .unwrap_or_else(|error| panic!("{}: {error}", file.display()))
            })
            .collect();
        for name in names {
            let defined =
                ["fn ", "struct ", "enum ", "trait ", "type ", "mod "].iter().any(|keyword| {
                    text.match_indices(&format!("{keyword}{name}")).any(|(at, found)| {
                        text[at + found.len()..]
                            .starts_with(|next: char| !next.is_alphanumeric() && next != '_')
                    })
                });
            assert!(defined, "{name} is not in {}", place.display());
        }
    }
}

#[test]
fn pages_name_files_that_exist() {
    let mut missing = Vec::new();
    for page in ["README.md", "docs/rooms.md", "docs/dev/integrations.md"] {
        let text = read(page);
        // Not the lines between fences: three backquotes would turn inside and outside round.
        let lines = text.lines().filter(|line| !line.starts_with("```"));
        let names = lines.flat_map(quoted).filter(|name| {
            let is_path =
                ["src/", "docs/", "tests/", "examples/"].iter().any(|root| name.starts_with(root));
            is_path && !name.contains(' ')
        });
        missing.extend(
            names.filter(|name| !root().join(name).exists()).map(|name| format!("{page}: {name}")),
        );
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

#[test]
fn the_crates_that_must_be_there_are_used() {
    let manifest = read("Cargo.toml");
    let dependencies = manifest.split("[dependencies]").nth(1).expect("dependencies");
    let dependencies = dependencies.split("\n[").next().expect("a section");
    let code: String = sources(&root().join("src"))
        .iter()
        .flat_map(|file| {
            let text = std::fs::read_to_string(file).expect("a source");
            text.lines()
                .filter(|line| !line.trim_start().starts_with("//"))
                .map(str::to_owned)
                .collect::<Vec<_>>()
        })
        .collect::<Vec<_>>()
        .join("\n");
    for name in ["tokio", "hyper", "serde_json", "reqwest", "notify", "md5", "tracing"] {
        assert!(
            dependencies.lines().any(|line| line.starts_with(&format!("{name} "))),
            "{name} is no dependency"
        );
        let path = if name == "notify" { "::notify::" } else { &format!("{name}::") };
        assert!(code.contains(path), "{name} is not used in src");
    }
    let bare = code.lines().filter(|line| {
        line.match_indices("notify::")
            .any(|(at, _)| !line[..at].ends_with("::") && !line[..at].ends_with('_'))
    });
    assert_eq!(
        bare.collect::<Vec<_>>(),
        Vec::<&str>::new(),
        "write ::notify for the crate, crate::notify for the room"
    );
}
