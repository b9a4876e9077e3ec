"""Controls a guest from build_guest.sh. It has one emulated CPU and no network card."""

import json
import socket
import subprocess
from pathlib import Path

SCRIPT_TIMEOUT_SECONDS = 1800
# With -icount, each instruction takes 1ns on the guest's clock, so a slow host does not trigger the guest's timeouts.
QEMU = """qemu/run -accel tcg -icount shift=0 -m 4G -nic none -nodefaults -display none -no-reboot
    -kernel vmlinuz -initrd initrd.img -drive file=disk.qcow2,if=virtio -serial file:console.log -device virtio-rng
    -virtfs local,path=share,mount_tag=share,security_model=none,readonly=on -device virtio-serial
    -device virtserialport,chardev=commands,name=commands -device virtserialport,chardev=accepted,name=accepted
    -chardev file,id=accepted,path=share/accepted,append=on"""
# With norandmaps, qemu translates each program once, instead of once for each process.
KERNEL = "norandmaps console=ttyS0 quiet panic=-1 mitigations=off no_timer_check tsc=reliable cryptomgr.notests"


class ScriptError(Exception):
    """A script has failed. The message is its output."""


class Guest:
    def __init__(self, directory: Path) -> None:
        """Powers on a guest with a new disk."""
        self.directory = directory
        subprocess.run("qemu-img create -q -f qcow2 -b base.img -F raw disk.qcow2".split(), cwd=directory, check=True)
        self.power_on()

    def power_on(self) -> None:
        ours, theirs = socket.socketpair()
        with ours, theirs:
            command = ["unshare", "--net", "setpriv", "--pdeathsig=KILL", *QEMU.split()]
            command += ["-append", KERNEL, "-chardev", f"socket,id=commands,fd={theirs.fileno()}"]
            self.qemu = subprocess.Popen(command, cwd=self.directory, stdin=subprocess.DEVNULL, pass_fds=[theirs.fileno()])
            ours.settimeout(SCRIPT_TIMEOUT_SECONDS)
            self.agent = ours.makefile("rw")

    def power_off(self) -> None:
        """Loses what the guest has not synced, but tears no write."""
        self.qemu.kill()
        self.qemu.wait()

    def reboot(self) -> None:
        self.run("sudo systemd-run --on-active=3 --timer-property=AccuracySec=1 systemctl start reboot.target")
        self.qemu.wait(SCRIPT_TIMEOUT_SECONDS)
        self.power_on()

    def run(self, script: str) -> str:
        print(json.dumps(script), file=self.agent, flush=True)
        response = self.agent.readline()
        if not response:
            raise ScriptError(f"The guest has stopped. See {self.directory}/console.log.")
        status, output = json.loads(response)
        if status != 0:
            raise ScriptError(output)
        return output
