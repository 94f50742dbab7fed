#!/usr/bin/python
DOCUMENTATION = """
module: package
short_description: Install a Millrace package from a file
description:
  - Installs a deb or an rpm, unless this module has installed that very file before. The package may be older than the installed one.
  - Unlike the modules apt and dnf, it needs no repository, and tells apart two builds with the same version.
author: The Millrace authors
options:
  path:
    description: The package on the host.
    type: path
    required: true
"""

import time

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.millrace.cluster.plugins.module_utils.properties import read

LAST_INSTALLATION = "/var/cache/millrace.installed"
# Automatic updates can hold the lock of dpkg for minutes.
LOCK_TIMEOUT_SECONDS = 300


def describe_installation(module, path):
    """Returns a text that changes with the package file, and when anybody installs or removes a version."""
    query = ["rpm", "--query", "millrace"]
    if path.endswith(".deb"):
        query = ["dpkg-query", "--show", "--showformat=${db:Status-Status} ${Version}\n", "millrace"]
    return "%s %s" % (module.sha256(path), module.run_command(query)[1])


def install(module, path):
    # Both commands keep the config file as it is, and neither restarts the service.
    command = ["rpm", "--upgrade", "--oldpackage", "--replacepkgs", "--replacefiles", path]
    if path.endswith(".deb"):
        command = ["dpkg", "--install", "--force-confold", path]
    deadline = time.monotonic() + LOCK_TIMEOUT_SECONDS
    while True:
        status, _, errors = module.run_command(command, environ_update={"LC_ALL": "C"})
        if status == 0:
            return
        if "locked by another process" not in errors or time.monotonic() > deadline:
            module.fail_json(msg="%s has failed: %s" % (command[0], errors))
        time.sleep(2)


def main():
    module = AnsibleModule({"path": {"type": "path", "required": True}}, supports_check_mode=True)
    path = module.params["path"]
    changed = read(LAST_INSTALLATION) != describe_installation(module, path)
    if changed and not module.check_mode:
        # The record stays empty if the installation is interrupted.
        with open(LAST_INSTALLATION, "w", encoding="utf-8") as record:
            install(module, path)
            record.write(describe_installation(module, path))
    module.exit_json(changed=changed)


if __name__ == "__main__":
    main()
