"""A real nginx in front of an Alertmanager, and the faults that broken_proxy.py tries.

It serves HTTP/2 over TLS, and requires a client certificate and a password.
"""

import asyncio
import shutil
import subprocess
import sys
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

from processes import Process, free_address, spawn, stop

CONFIG = """
daemon off;
master_process off;
pid nginx.pid;
events {{}}
http {{
  access_log access.log;
  client_body_temp_path temp;
  proxy_temp_path temp;
  fastcgi_temp_path temp;
  scgi_temp_path temp;
  uwsgi_temp_path temp;
  upstream alertmanager {{ server {alertmanager}; }}
  upstream pair {{ server {broken}; server {alertmanager}; }}
  upstream dead {{ server unix:dead.sock; }}
  upstream hung {{ server {hung}; }}
  server {{ listen {broken}; return 400; }}
  server {{
    listen {address} ssl http2;
    ssl_certificate {setup.server_certificate}.crt;
    ssl_certificate_key leaf.key;
    ssl_client_certificate ca.crt;
    ssl_verify_client on;
    auth_basic alertmanager;
    auth_basic_user_file passwords;
    location / {{ {setup.directive} proxy_pass http://{setup.upstream}; }}
    location /moved/ {{ proxy_pass http://alertmanager/; }}
    location /login {{ default_type text/html; return 200 '<html>Log in</html>'; }}
  }}
}}
"""
NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
NAMES = "-addext subjectAltName=DNS:alertmanager.test,IP:127.0.0.1"
SIGN = "x509 -req -in leaf.csr -CA ca.crt -CAkey ca.key -copy_extensions copy"
OPENSSL_COMMANDS = [
    f"req -x509 {NEW_KEY} -subj /CN=ca -keyout ca.key -out ca.crt",
    f"req {NEW_KEY} -subj /CN=leaf {NAMES} -keyout leaf.key -out leaf.csr",
    f"{SIGN} -days 1 -out valid.crt",
    f"{SIGN} -days 0 -out expired.crt",
]


@dataclass(frozen=True)
class Setup:
    """With the defaults, the path works."""

    client_certificate: str = "valid"
    server_certificate: str = "valid"
    password: str = "secret"
    directive: str = ""
    upstream: str = "alertmanager"
    is_running: bool = True


FAULTS = {
    "client_certificate": Setup(client_certificate="expired"),
    "server_name": Setup(client_certificate="expired"),
    "server_certificate": Setup(server_certificate="expired"),
    "password": Setup(password="changed"),
    "allow_list": Setup(directive="deny all;"),
    "redirect": Setup(directive="return 301 /moved$request_uri;"),
    "login_page": Setup(directive="rewrite ^ /login last;"),
    "wrong_prefix": Setup(upstream="alertmanager/prefix/"),
    "body_limit": Setup(directive="client_max_body_size 4k;"),
    "oversized_alert": Setup(directive="client_max_body_size 4k;"),
    "one_of_two_proxies": Setup(upstream="pair"),
    "dead_upstream": Setup(upstream="dead"),
    "hung_upstream": Setup(upstream="hung/hang/"),
    "stopped": Setup(is_running=False),
}


class Nginx:
    """`hung` is a server that never responds below /hang/."""

    def __init__(self, stack: ExitStack, directory: Path, alertmanager: str, hung: str):
        self.stack, self.directory, self.address = stack, directory, free_address()
        self.upstreams = {
            "alertmanager": alertmanager,
            "hung": hung,
            "broken": free_address(),
        }
        self.config = ""
        self.process: Process | None = None
        for arguments in OPENSSL_COMMANDS:
            command = ["openssl", *arguments.split()]
            subprocess.run(command, cwd=directory, check=True, capture_output=True)

    def entry(self, has_server_name: bool) -> dict[str, object]:
        """The entry of `alerting.alertmanagers` that leads here."""
        tls = {"ca_file": "ca.crt", "cert_file": "client.crt", "key_file": "leaf.key"}
        if has_server_name:
            tls["server_name"] = "alertmanager.test"
        return {
            "scheme": "https",
            "tls_config": tls,
            "basic_auth": {"username": "sender", "password": Setup.password},
            "static_configs": [{"targets": [self.address]}],
        }

    async def apply(self, setup: Setup) -> None:
        """Restarts nginx only if its config changes."""
        directory = self.directory
        shutil.copy(directory / f"{setup.client_certificate}.crt", directory / "next")
        (directory / "next").replace(directory / "client.crt")
        (directory / "passwords").write_text(f"sender:{{PLAIN}}{setup.password}\n")

        config = CONFIG.format(setup=setup, address=self.address, **self.upstreams)
        if self.process and (config != self.config or not setup.is_running):
            await stop(self.process)
            self.process = None

        self.config = config
        if setup.is_running and not self.process:
            await self.start()

    async def start(self) -> None:
        (self.directory / "nginx.conf").write_text(self.config)
        flags = ["-p", str(self.directory), "-c", "nginx.conf", "-e", "stderr"]
        self.process = spawn(self.stack, self.directory, "nginx", "nginx", *flags)

        while self.process.poll() is None:
            with suppress(OSError):
                _, writer = await asyncio.open_connection(*self.address.split(":"))
                writer.close()
                return
            await asyncio.sleep(0.1)
        sys.exit(f"nginx has exited. See {self.directory}/nginx.log")
