"""Machines with their own systemd, address and disks, on which a user types commands."""
import os
import re
import shlex
import subprocess
import tempfile
import time
from pathlib import Path

import pages

CONFIG = "/etc/millrace/millrace.properties"
HOME = "/home/pat"
PATIENCE_SECONDS = 120
COMMAND_SECONDS = 600


def host(command):
    return subprocess.check_output(command, shell=True, text=True).strip()


def eventually(check):
    """Repeats check until its assertions hold."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            return check()
        except AssertionError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.5)


def new_disk():
    """Returns a loop device that disappears with this process and the machines."""
    with tempfile.NamedTemporaryFile() as image:
        image.truncate(16 << 30)
        device = host(f"losetup --find --show {image.name}")
    os.open(device, os.O_RDONLY)
    host(f"losetup --detach {device}")  # takes effect at the last close
    return device


class Machine:
    """A sandbox that lasts until its standard input is closed. The user is not root, so a guide must say where sudo is needed."""

    def __init__(self, number, debs):
        self.number, self.address, self.exports = number, f"10.0.0.{number}", ""
        self.sandbox = subprocess.Popen(
            [pages.ROOT / "tools/test/packages/sandbox.sh", debs, "-c", "echo up && cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def connect(self):
        """Waits for the boot, and connects the machine to the bridge."""
        assert self.sandbox.stdout.readline() == b"up\n", "the sandbox has not started"
        self.init = self.sandbox.pid
        for _ in "unshare", "systemd":
            self.init = Path(f"/proc/{self.init}/task/{self.init}/children").read_text().split()[0]
        host(f"ip link add port{self.number} up master lan type veth peer name eth0 netns {self.init}")
        self.root(f"""
            ip address add {self.address}/24 dev eth0
            ip link set eth0 up
            hostname node{self.number}
            printf '127.0.0.1 localhost\n{self.address} node{self.number}\n' >/etc/hosts
            rm -rf /var/lib/apt/lists/* /var/lib/man-db/auto-update # both make every installation slow
            systemctl start multi-user.target
            useradd --create-home pat
            echo 'pat ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/pat""")

    def path(self, name):
        """Returns where this process finds a file of the machine."""
        return Path(f"/proc/{self.init}/root{Path(HOME, name)}")

    def receive(self, source, name="."):
        host(f"cp -r {source} {self.path(name)}")
        self.root(f"chown -R pat: {HOME}")

    def attach(self, device, name):
        host(f"cp -a {device} {self.path(device)}")
        self.root(f"ln -s {device} {name}")

    def start(self, command, user="pat", stdin=subprocess.DEVNULL):
        home = HOME if user == "pat" else "/root"
        enter = f"""nsenter --target {self.init} --pid --mount --net --uts --ipc --cgroup --root --wd
            setpriv --reuid {user} --regid {user} --init-groups
            env -i -C {home} HOME={home} TERM=xterm PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin bash -e -o pipefail -c"""
        return subprocess.Popen(enter.split() + [self.exports + command], stdin=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                text=True, errors="replace", start_new_session=True)

    def run(self, command, prints="", status=(0,), user="pat"):
        """Runs a command at a terminal, agrees to its question, and checks its exit status and its output."""
        keyboard, terminal = os.openpty()
        os.write(keyboard, b"y\n")
        process = self.start(command, user, terminal)
        output, _ = process.communicate(timeout=COMMAND_SECONDS)
        os.close(keyboard)
        os.close(terminal)
        assert process.returncode in status, f"{self.address}: {command}: exit status {process.returncode}:\n{output[-4000:]}"
        assert re.search(prints, output, re.M), f"{self.address}: {command}: no match for {prints} in:\n{output[-4000:]}"
        return output

    def root(self, command, prints=""):
        return self.run(command, prints, user="root")

    def follow(self, pattern, prints="", form="{}", status=(0,), **texts):
        """Runs the guides' commands that match pattern, each in the {} of form. texts replace placeholders such as TOPIC."""
        for documented in pages.commands(pattern):
            command = form.replace("{}", documented)
            for placeholder, text in texts.items():
                command = command.replace(placeholder, str(text))
            output = self.run(command, prints, status)
            if command.startswith("export "):
                self.exports = command + "\n"
            pages.ran.add(documented)
            print(f"ok: {self.address}: {command}")
        return output

    def configure(self, lines):
        """Sets configs in the service's file."""
        keys = tuple(line.split("=")[0] + "=" for line in lines.splitlines())
        kept = [line for line in self.path(CONFIG).read_text().splitlines() if not line.startswith(keys)]
        self.path(CONFIG).write_text("\n".join(kept + lines.splitlines()) + "\n")

    def edit_unit(self, lines):
        """Adds lines to the unit, with a script in the place of the editor."""
        editor = self.path("/usr/local/bin/editor")
        editor.write_text(f'#!/bin/sh\n(cat /etc/systemd/system/millrace.service.d/override.conf; echo; echo {shlex.quote(lines)}) >"$1"\n')
        editor.chmod(0o755)
        self.follow("sudo systemctl edit millrace", form="script -qec '{}' /dev/null </dev/null")

    def forget_log(self):
        self.root("journalctl --sync && journalctl -q --rotate --vacuum-size=1")

    def logs(self, pattern):
        eventually(lambda: self.root("journalctl -u millrace -o cat", pattern))
