"""Stands in for the Docker engine inside sandbox.sh: `compose.py up -d`, `compose.py exec SERVICE COMMAND...`.

The real `docker compose config` validates and resolves ./compose.yml. Each service then runs as a plain process, with its
image's user, a root that holds only its mounts, and its own network namespace on the bridge `compose`.
"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

SUBNET = "10.0.2"
ROOTS = Path("/run/compose")
NOBODY = "65534:65534"


def run(*command: object) -> None:
    subprocess.run([str(word) for word in command], check=True)


def image(name: str) -> tuple[str, str, str, str, list[str]]:
    """Returns the binary, its path in the image, the user, the writable directory and the flags that shorten its timers."""
    if name.startswith("prom/prometheus:"):
        return os.environ["PROMETHEUS"], "/usr/bin/prometheus", NOBODY, "/prometheus", ["--rules.alert.resend-delay=1s"]
    if name.startswith("prom/alertmanager:"):
        return os.environ["ALERTMANAGER"], "/usr/bin/prometheus-alertmanager", NOBODY, "/alertmanager", []
    if name != "tocsin":
        sys.exit(f"unknown image {name}")
    stage = Path(os.environ["ROOT"], "packaging/Dockerfile").read_text().split(" AS sidecar\n")[1]
    instructions = dict(re.findall(r"^(\w+) (.*)$", stage, re.MULTILINE))
    entrypoint = json.loads(instructions["ENTRYPOINT"])[0]
    return os.environ["TOCSIN"], entrypoint, instructions["USER"], instructions["VOLUME"], os.environ["SHORT_TIMERS"].split()


def connect(name: str, address: str) -> None:
    run("ip", "netns", "add", name)
    run("ip", "link", "add", f"to-{name}", "type", "veth", "peer", "name", "eth0", "netns", name)
    run("ip", "link", "set", f"to-{name}", "master", "compose", "up")
    run("ip", "-n", name, "address", "add", f"{address}/24", "dev", "eth0")
    for device in ("lo", "eth0"):
        run("ip", "-n", name, "link", "set", device, "up")
    run("ip", "-n", name, "route", "add", "default", "via", f"{SUBNET}.1")


def create_root(name: str, service: dict[str, Any], hosts: str) -> None:
    root = ROOTS / name
    binary, path, user, writable, _ = image(service["image"])
    for directory in ("usr", "dev", "proc", "etc"):
        (root / directory).mkdir(parents=True)
    for directory in ("usr", "dev", "proc"):
        run("mount", "--rbind", f"/{directory}", root / directory)
    for directory in ("lib", "lib64"):
        (root / directory).symlink_to(f"usr/{directory}")
    (root / "etc/hosts").write_text(hosts)
    # The sandbox's /usr is an overlay, so this file stays in it.
    Path(path).touch()
    run("mount", "--bind", binary, f"{root}{path}")
    for volume in service["volumes"]:
        target = Path(f"{root}{volume['target']}")
        target.mkdir(parents=True)
        if volume["type"] == "bind":
            run("mount", "--bind", "-o", "ro" if volume.get("read_only") else "rw", volume["source"], target)
        elif volume["target"] == writable:
            # A new volume gets the owner of the image's directory. Any other belongs to root.
            run("chown", user, target)


def inside(name: str, service: dict[str, Any]) -> list[str]:
    """Returns the start of a command that runs in the service's container."""
    user = image(service["image"])[2]
    return ["ip", "netns", "exec", name, "chroot", f"--userspec={user}", str(ROOTS / name)]


def up(services: dict[str, Any]) -> None:
    run("ip", "link", "add", "compose", "up", "type", "bridge")
    run("ip", "address", "add", f"{SUBNET}.1/24", "dev", "compose")
    addresses = {name: f"{SUBNET}.{10 + index}" for index, name in enumerate(services)}
    hosts = Path("/etc/hosts").read_text() + "".join(f"{address} {name}\n" for name, address in addresses.items())
    for name, service in services.items():
        connect(name, addresses[name])
        create_root(name, service, hosts)
    for name, service in services.items():
        _, path, _, _, flags = image(service["image"])
        with open(f"../compose-{name}.log", "w") as log:
            process = subprocess.Popen([*inside(name, service), path, *service["command"], *flags], stdout=log, stderr=log)
        (ROOTS / f"{name}.pid").write_text(str(process.pid))


def main() -> None:
    config = subprocess.run([os.environ["COMPOSE"], "config", "--format=json"], check=True, stdout=subprocess.PIPE)
    services = json.loads(config.stdout)["services"]
    match sys.argv[1:]:
        case ["up", "-d"]:
            up(services)
        case ["exec", name, *command]:
            sys.exit(subprocess.run([*inside(name, services[name]), *command], check=False).returncode)
        case ["stop", name]:
            run("kill", (ROOTS / f"{name}.pid").read_text())
        case arguments:
            sys.exit(f"no stand-in for docker compose {arguments}")


main()
