//! The structure of the source tree: dependencies between modules, and the names on the
//! architecture page.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;

use crate::docs::markdown::{Page, code_spans, files, is_test, read, root};

const ARCHITECTURE: &str = "docs/dev/architecture.md";
const MAX_FILES_PER_CYCLE: usize = 5;
const MAX_DAEMON_LINES: usize = 20_000;

fn sources(directory: &Path) -> Vec<PathBuf> {
    files(directory, "rs")
}

/// Identifiers, `::` and single punctuation characters.
static TOKEN: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\w+|::|\S").expect("a regex"));

/// The first segment of the path that starts at `tokens[0]`, or of each path in a `{…}` group.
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

/// The names that a file imports from the crate root, through `crate::` or a chain of `super::`.
/// `depth` is the number of segments in the file's module path.
fn top_level_names(source: &str, depth: usize) -> Vec<&str> {
    let mut code = Vec::new();
    // The depth at each token. rustfmt opens and closes an inline module in the first column.
    let mut depths = Vec::new();
    let mut in_inline_module = false;
    for line in source.lines() {
        let is_module = line.ends_with('{') && line.split(' ').take(2).any(|word| word == "mod");
        in_inline_module = line != "}" && (in_inline_module || is_module);
        // Doc comments count, because their links are paths too.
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

/// Each top-level module with those that it may use, from the lowest layer to the highest.
fn layers() -> Vec<(String, Vec<String>)> {
    let layer = |row: Vec<String>| {
        let may_use = row[2].split(',').map(str::trim).filter(|module| *module != "–");
        (row[0].trim_matches('`').to_owned(), may_use.map(str::to_owned).collect())
    };
    Page::read(ARCHITECTURE).table("| Module |").into_iter().map(layer).collect()
}

/// This also rules out a cycle between top-level modules.
#[test]
fn modules_may_use_only_lower_layers() {
    let mut lower = BTreeSet::new();
    for (module, may_use) in layers() {
        for used in &may_use {
            assert!(lower.contains(used), "{module} may not use {used}, which is no lower layer");
        }
        lower.insert(module);
    }
    assert!(lower.contains("cli"));
}

/// Whatever the engine can import, it can hold, and a replay would have to reproduce it.
#[test]
fn the_engine_uses_only_values_and_the_configuration() {
    let (_, may_use) = layers().into_iter().find(|(module, _)| module == "engine").expect("a row");
    assert_eq!(may_use, ["model", "config"]);
}

/// The daemon may use most other modules, so new code fits there too easily.
#[test]
fn the_daemon_stays_small() {
    let mut files = sources(&root().join("src/daemon"));
    files.retain(|file| !is_test(file));
    let lines: usize = files.iter().map(|file| read(file).lines().count()).sum();
    assert!(lines < MAX_DAEMON_LINES, "src/daemon has {lines} lines: give a job its own folder");
}

#[test]
fn modules_use_only_their_allowed_dependencies() {
    let allowed = BTreeMap::from_iter(layers());
    let mut violations = Vec::new();
    for entry in std::fs::read_dir(root().join("src")).expect("the sources") {
        let path = entry.expect("an entry").path();
        let module = path.file_stem().expect("a name").to_string_lossy().into_owned();
        if module == "lib" || module == "main" {
            continue;
        }
        let Some(may_use) = allowed.get(&module) else {
            violations.push(format!("the module {module} is not in {ARCHITECTURE}"));
            continue;
        };
        let files = if path.is_dir() { sources(&path) } else { vec![path] };
        // Tests may combine a module with others.
        for file in files.into_iter().filter(|file| !is_test(file)) {
            let relative = file.strip_prefix(root().join("src")).expect("a source");
            let depth = relative.components().count() - usize::from(file.ends_with("mod.rs"));
            for used in top_level_names(&read(&file), depth) {
                if used != module && !may_use.iter().any(|allowed| allowed == used) {
                    violations.push(format!("{}: {module} may not use {used}", file.display()));
                }
            }
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}

/// A path from `crate`, `super` or `self`, and the group that may follow it.
static IMPORT: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\b((?:crate|super|self)(?:::\w+)*)::(?:\{([^}]*)\}|(\w+))").expect("a regex")
});

/// The innermost of `modules` that `path` leads into, as seen from the module `from`.
fn module_of<'a>(path: &str, from: &str, modules: &'a BTreeMap<String, String>) -> Option<&'a str> {
    let mut segments: Vec<&str> = from.split("::").collect();
    for segment in path.split("::") {
        match segment {
            "crate" => segments.clear(),
            "super" => drop(segments.pop()),
            "self" => {}
            name => segments.push(name),
        }
    }
    while !segments.is_empty() {
        if let Some((module, _)) = modules.get_key_value(&segments.join("::")) {
            return Some(module);
        }
        segments.pop();
    }
    None
}

/// The modules that the product code of `module` names.
fn imports<'a>(module: &str, modules: &'a BTreeMap<String, String>) -> BTreeSet<&'a str> {
    let lines = modules[module].lines().take_while(|line| *line != "mod tests {");
    let code: String = lines.filter(|line| !line.trim_start().starts_with("//")).collect();
    // A visibility names a module without using it, and a re-export may leave out `self`.
    let code = code.replace("pub(in crate", "").replace("pub use ", "use self::");
    let mut found = BTreeSet::new();
    for import in IMPORT.captures_iter(&code) {
        let names = import.get(2).or_else(|| import.get(3)).expect("a name or a group");
        for name in names.as_str().split(',').map(str::trim).filter(|name| !name.is_empty()) {
            found.extend(module_of(&format!("{}::{name}", &import[1]), module, modules));
        }
    }
    found
}

/// The largest set of modules that all import each other, directly or not. `modules` has the source
/// of each module path.
fn largest_cycle(modules: &BTreeMap<String, String>) -> Vec<&str> {
    let mut reached: BTreeMap<&str, BTreeSet<&str>> =
        modules.keys().map(|module| (module.as_str(), imports(module, modules))).collect();
    for via in modules.keys().map(String::as_str) {
        let onward = reached[via].clone();
        for targets in reached.values_mut().filter(|targets| targets.contains(via)) {
            targets.extend(&onward);
        }
    }
    let mut largest = Vec::new();
    for (module, targets) in &reached {
        let cycle: Vec<&str> =
            targets.iter().copied().filter(|target| reached[target].contains(module)).collect();
        if cycle.len() > largest.len() {
            largest = cycle;
        }
    }
    largest
}

#[test]
fn the_cycle_check_follows_paths_groups_and_reexports() {
    let modules = [
        ("e", "pub use a::A;"),
        ("e::a", "use super::{b::B, d};"),
        ("e::b", "fn f() { crate::e::c::g() }"),
        ("e::c", "use crate::e::A;"),
        (
            "e::d",
            "// See super::a::A.\npub(in crate::e) struct D;\nmod tests {\n    use crate::e::a;\n}",
        ),
    ];
    let modules = modules.map(|(name, source)| (name.to_owned(), source.to_owned())).into();
    assert_eq!(largest_cycle(&modules), ["e", "e::a", "e::b", "e::c"]);
}

#[test]
fn the_deciding_modules_have_no_large_import_cycle() {
    for folder in ["src/engine", "src/confirm", "src/check"] {
        let mut modules = BTreeMap::new();
        for file in sources(&root().join(folder)).into_iter().filter(|file| !is_test(file)) {
            let relative =
                file.strip_prefix(root().join("src")).expect("a source").with_extension("");
            let module = relative.to_string_lossy().trim_end_matches("/mod").replace('/', "::");
            modules.insert(module, read(&file));
        }
        assert!(modules.len() > MAX_FILES_PER_CYCLE);
        let cycle = largest_cycle(&modules);
        assert!(
            cycle.len() <= MAX_FILES_PER_CYCLE,
            "these files import each other; a type's file must not also extend a type that holds it: \
         {cycle:#?}"
        );
    }
}

#[test]
fn the_map_of_upstream_parts_names_items_that_exist() {
    let rows = Page::read(ARCHITECTURE).table("| Upstream |");
    assert!(rows.len() >= 8);
    for row in rows {
        let words = code_spans(&row[1]);
        let (path, names) = words.split_first().expect("a path");
        let path = root().join(path);
        let files = if path.is_dir() { sources(&path) } else { vec![path.clone()] };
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
            assert!(defined, "{name} is not in {}", path.display());
        }
    }
}
