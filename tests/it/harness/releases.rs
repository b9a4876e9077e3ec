//! Finds the real programs in the directory that `tests/peers.sh` fills. Debian replaces its
//! versions over time, so a test chooses an Alertmanager by its role.

use std::io::Write as _;
use std::path::PathBuf;
use std::sync::LazyLock;

pub(crate) fn peers_directory() -> PathBuf {
    std::env::var_os("TOCSIN_PEERS")
        .expect("this test needs real peers: set TOCSIN_PEERS=$(tests/peers.sh)")
        .into()
}

/// One version of an unpacked Debian package.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Package {
    numbers: Vec<u32>,
    /// The upstream version, such as `0.28.1`.
    pub version: String,
    directory: PathBuf,
}

impl Package {
    /// Every version of the package `name`, oldest first.
    fn all(name: &str) -> Vec<Self> {
        let entries = std::fs::read_dir(peers_directory()).expect("the directory TOCSIN_PEERS");
        let package = |entry: std::fs::DirEntry| {
            let file_name = entry.file_name().into_string().ok()?;
            let debian = file_name.strip_prefix(name)?.strip_prefix('_')?;
            let version = debian.split(['+', '-', '~']).next()?.to_owned();
            let numbers = version.split('.').map_while(|part| part.parse().ok()).collect();
            let is_whole = !debian.ends_with(".partial");
            is_whole.then(|| Self { numbers, version, directory: entry.path() })
        };
        let mut all: Vec<Self> = entries.flatten().filter_map(package).collect();
        assert!(!all.is_empty(), "no {name} in {}", peers_directory().display());
        all.sort();
        all
    }

    pub(crate) fn program(&self, name: &str) -> PathBuf {
        self.directory.join("usr/bin").join(name)
    }

    /// Returns true if the version is at least 0.`minor`.
    pub(crate) fn is_since(&self, minor: u32) -> bool {
        self.numbers >= vec![0, minor]
    }
}

/// The program `name` of the newest version of `package` that starts with `version` and has it.
pub(crate) fn program(package: &str, version: &str, name: &str) -> PathBuf {
    let packages = Package::all(package).into_iter().filter(|it| it.version.starts_with(version));
    let found = packages.map(|it| it.program(name)).rfind(|path| path.exists());
    found.unwrap_or_else(|| panic!("no {package} {version}* with {name} in TOCSIN_PEERS"))
}

/// The tests expect the API, config keys and error messages of Alertmanager 0.`REFERENCE_MINOR`.
const REFERENCE_MINOR: u32 = 33;

/// Every real Alertmanager, oldest first. Fails if even the newest is too old to compare with.
pub(crate) fn alertmanagers() -> &'static [Package] {
    static ALL: LazyLock<Vec<Package>> = LazyLock::new(|| {
        let all = Package::all("prometheus-alertmanager");
        let [oldest, middle, newest] = Release::ALL.map(|release| &release.among(&all).version);
        announce(&format!("Alertmanagers: oldest {oldest}, middle {middle}, newest {newest}"));
        assert!(
            Release::Newest.among(&all).is_since(REFERENCE_MINOR),
            "the tests need Alertmanager 0.{REFERENCE_MINOR} or later, but the newest in {} is \
             {newest}: delete that directory and run tests/peers.sh",
            peers_directory().display()
        );
        all
    });
    &ALL
}

/// Prints a line even if the test passes, which `eprintln!` does not.
fn announce(line: &str) {
    writeln!(std::io::stderr(), "\n{line}").expect("standard error");
}

/// The role of an Alertmanager among the available ones. With fewer than three, roles coincide.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Release {
    Oldest,
    Middle,
    Newest,
}

impl Release {
    pub(crate) const ALL: [Self; 3] = [Self::Oldest, Self::Middle, Self::Newest];

    fn among(self, all: &[Package]) -> &Package {
        &all[match self {
            Self::Oldest => 0,
            Self::Middle => all.len() / 2,
            Self::Newest => all.len() - 1,
        }]
    }

    pub(crate) fn package(self) -> &'static Package {
        self.among(alertmanagers())
    }

    pub(crate) fn server(self) -> PathBuf {
        self.package().program("prometheus-alertmanager")
    }

    pub(crate) fn amtool(self) -> PathBuf {
        self.package().program("amtool")
    }
}
