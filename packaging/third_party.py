#!/usr/bin/env python3
"""Writes THIRD-PARTY-LICENSES and sbom.cdx.json (CycloneDX) for the static binary to target/packages.

Both list what build.sh links on this machine: the crates, Rust's standard library and Debian's glibc.
"""

import html
import json
import re
import subprocess
from collections import defaultdict
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
OUTPUT = ROOT / "target" / "packages"
LICENSE_FILE = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE)
RULE = "=" * 80


@dataclass
class Component:
    name: str
    version: str
    purl: str
    license: str
    texts: list[str]
    sha256: str | None = None
    dependencies: set[str] = field(default_factory=set)


def run(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace").strip()


def license_files(package: dict[str, str]) -> list[Path]:
    """Searches subdirectories too, because bundled C code and Unicode tables have their own licenses."""
    paths = sorted(Path(package["manifest_path"]).parent.rglob("*"))
    return [path for path in paths if path.is_file() and path.suffix != ".rs" and LICENSE_FILE.match(path.name)]


def license_texts(package: dict[str, str], others: list[dict[str, str]]) -> list[str]:
    """A crate without a license file gets those of a crate with the same repository, version and license."""
    same = ("repository", "version", "license")
    siblings = [other for other in others if all(package[key] and other[key] == package[key] for key in same)]
    for candidate in [package, *siblings]:
        if files := license_files(candidate):
            return [read(path) for path in files]
    raise SystemExit(f"{package['name']} has no license file, so its notice cannot be shipped. Use a version of the crate that has one.")


def crates() -> list[Component]:
    """Returns tocsin, followed by the crates that it links."""
    host = run("rustc", "--print=host-tuple").strip()
    metadata = json.loads(run("cargo", "metadata", "--locked", "--format-version=1", f"--filter-platform={host}"))
    packages = {(package["name"], package["version"]): package for package in metadata["packages"]}
    locked = re.findall(r'name = "(.+)"\nversion = "(.+)"\nsource = .+\nchecksum = "(.+)"', read(ROOT / "Cargo.lock"))
    checksums = {(name, version): checksum for name, version, checksum in locked}

    # `cargo metadata` also resolves the features that only tests enable, so the graph comes from `cargo tree`.
    tree = run("cargo", "tree", "--locked", "--edges=normal,no-proc-macro", "--prefix=depth", "--color=never")
    found: dict[tuple[str, str], Component] = {}
    ancestors: list[Component] = []
    for depth, name, version in re.findall(r"^(\d+)(\S+) v(\S+)", tree, re.MULTILINE):
        key = (name, version)
        if key not in found:
            package = packages[key]
            found[key] = Component(
                name,
                version,
                purl=f"pkg:cargo/{name}@{version.replace('+', '%2B')}",
                # Old crates write MIT/Apache-2.0, which is not an SPDX expression.
                license=re.sub(r"\s*/\s*", " OR ", package["license"]),
                texts=license_texts(package, metadata["packages"]) if ancestors else [],
                sha256=checksums[key] if ancestors else None,
            )
        del ancestors[int(depth) :]
        if ancestors:
            ancestors[-1].dependencies.add(found[key].purl)
        ancestors.append(found[key])
    return list(found.values())


def standard_library() -> Component:
    version = run("rustc", "--version").split()[1]
    page = read(Path(run("rustc", "--print=sysroot").strip()) / "share/doc/rust/COPYRIGHT-library.html")
    text = html.unescape(re.sub(r"<[^>]*>", "", page[page.index("<body") :]))
    text = re.sub(r"\n\s*\n", "\n\n", text).strip()
    return Component("rust-std", version, f"pkg:generic/rust-std@{version}", "MIT OR Apache-2.0", [text])


def glibc() -> Component:
    version = run("dpkg-query", "--show", "--showformat=${Version}", "libc6-dev")
    texts = [read(Path("/usr/share/doc/libc6-dev/copyright")), read(Path("/usr/share/common-licenses/LGPL-2.1"))]
    return Component("glibc", version, f"pkg:deb/debian/libc6-dev@{version.replace('+', '%2B')}", "LGPL-2.1-or-later", texts)


def notices(libraries: list[Component]) -> str:
    """Lists the libraries, then prints each distinct text once, under the libraries that ship it."""
    users: dict[str, list[str]] = defaultdict(list)
    for library in libraries:
        for text in dict.fromkeys(library.texts):
            users[text].append(f"{library.name} {library.version}")
    introduction = (
        "The tocsin binary contains the libraries below. glibc is linked statically: to use another\n"
        "version of it, build tocsin from its source with packaging/build.sh.\n"
    )
    index = "".join(f"{library.name} {library.version}: {library.license}\n" for library in libraries)
    sections = ["\n".join([RULE, *names, RULE, "", text, ""]) for text, names in users.items()]
    return "\n".join([introduction, index, *sections])


def describe(component: Component, kind: str) -> dict[str, object]:
    described: dict[str, object] = {
        "type": kind,
        "bom-ref": component.purl,
        "name": component.name,
        "version": component.version,
        "purl": component.purl,
        "licenses": [{"expression": component.license}],
    }
    if component.sha256:
        described["hashes"] = [{"alg": "SHA-256", "content": component.sha256}]
    return described


def sbom(tocsin: Component, libraries: list[Component]) -> dict[str, object]:
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": describe(tocsin, "application")},
        "components": [describe(library, "library") for library in libraries],
        "dependencies": [{"ref": one.purl, "dependsOn": sorted(one.dependencies)} for one in [tocsin, *libraries]],
    }


def main() -> None:
    tocsin, *libraries = crates()
    runtime = [standard_library(), glibc()]
    tocsin.dependencies.update(library.purl for library in runtime)
    libraries = sorted(libraries + runtime, key=lambda library: (library.name, library.version))
    OUTPUT.mkdir(parents=True, exist_ok=True)
    (OUTPUT / "THIRD-PARTY-LICENSES").write_text(notices(libraries), encoding="utf-8")
    (OUTPUT / "sbom.cdx.json").write_text(json.dumps(sbom(tocsin, libraries), indent=2) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
