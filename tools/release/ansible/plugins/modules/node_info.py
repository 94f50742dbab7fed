#!/usr/bin/python
DOCUMENTATION = """
module: node_info
short_description: Describe the Millrace node of a host
description: Reads the state of the node and its service. It changes nothing, and returns no secret.
author: The Millrace authors
options:
  log_dirs:
    description: The log dirs that the node is to have. The module fails if one of them holds the files of another user.
    type: list
    elements: str
    default: []
  address:
    description: The node's address, at which to ask for its certificate.
    type: str
"""

RETURN = """
active: {description: Whether the service has started and runs., type: bool, returned: always}
starting: {description: Whether the node's process runs but is not ready yet., type: bool, returned: always}
in_use: {description: Whether the node runs or has data., type: bool, returned: always}
id: {description: The node.id in the config file., type: int, returned: always}
authority: {description: 'The SHA-256 of ca.pem, or an empty string.', type: str, returned: always}
outdated: {description: Whether the program or the settings have changed since the last start., type: bool, returned: always}
can_stop_program: {description: 'A program that has the command cluster can-stop, or an empty string.', type: str, returned: always}
directories_to_create: {description: The directories that the service's user does not own yet., type: list, returned: always}
presents_certificate: {description: Whether the node uses the certificate in node.pem., type: bool, returned: with address}
"""

import os
import pwd
import re
import socket
import ssl

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.millrace.cluster.plugins.module_utils.properties import CONFIG, PROGRAM, parse, read

HOME = "/var/lib/millrace"
# The unit's ExecStartPre writes this file.
CHECKSUMS_AT_START = "/run/millrace-started.sha256"
# `millrace security` gives every node this port for clients with a password.
CLIENT_PORT = 9092


def service_properties(module):
    command = ["systemctl", "show", "millrace", "--property=ActiveState,SubState,MainPID,FragmentPath"]
    return parse(module.run_command(command, check_rc=True)[1])


def entries(path):
    return set(os.listdir(path)) - {"lost+found"} if os.path.isdir(path) else set()


def has_data(config):
    log_dirs = config.get("log.dirs", config.get("log.dir", "")).split(",") + ["data"]
    return any(entries(os.path.join(HOME, path.strip())) for path in log_dirs if path.strip())


def is_owned_by_service(path):
    try:
        return os.stat(path).st_uid == pwd.getpwnam("millrace").pw_uid
    except (FileNotFoundError, KeyError):
        return False


def directories_to_create(module, log_dirs):
    for path in log_dirs:
        if not os.path.isabs(path):
            module.fail_json(msg="millrace_log_dirs has %s, which is not an absolute path." % path)
        if entries(path) and not is_owned_by_service(path):
            module.fail_json(msg="The log dir %s is not empty, and does not belong to the user millrace. Name a new directory in it." % path)
        # A missing parent usually means that the disk is not mounted, or that the path has a typo.
        parent = os.path.dirname(os.path.normpath(path))
        if parent != HOME and not os.path.isdir(parent):
            module.fail_json(msg="The log dir %s cannot be created, because %s does not exist. Is its disk mounted?" % (path, parent))
    return [path for path in [HOME] + log_dirs if not is_owned_by_service(path)]


def can_stop_program(module, pid):
    """Prefers the installed program. In a downgrade to version 1.1, only the program that still runs has the command."""
    for program in PROGRAM, "/proc/%s/exe" % pid:
        try:
            if "can-stop" in module.run_command([program, "cluster", "--help"], handle_exceptions=False)[1]:
                return program
        except OSError:
            pass  # The program is missing or damaged.
    return ""


def presents_certificate(address):
    expected = re.search("-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", read(HOME + "/node.pem"), re.S)
    # The certificate is compared byte for byte, so it needs no other verification.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    try:
        with context.wrap_socket(socket.create_connection((address, CLIENT_PORT), timeout=5)) as connection:
            return connection.getpeercert(binary_form=True) == ssl.PEM_cert_to_DER_cert(expected.group())
    except OSError:
        return False


def main():
    arguments = {"log_dirs": {"type": "list", "elements": "str", "default": []}, "address": {"type": "str"}}
    module = AnsibleModule(arguments, supports_check_mode=True)
    service, config = service_properties(module), parse(read(CONFIG))
    if service.get("FragmentPath", "").startswith(("/usr/local/", "/etc/")):
        module.fail_json(msg="The unit %s would take precedence over the package's. Remove it, and /usr/local/bin/millrace." % service["FragmentPath"])
    active = service["ActiveState"] == "active"
    result = {
        "active": active,
        "starting": service["SubState"] == "start",
        "in_use": active or has_data(config),
        "id": int(config["node.id"]) if config.get("node.id", "").isdigit() else None,
        "authority": module.sha256(HOME + "/ca.pem") or "",
        "outdated": module.run_command(["sha256sum", "--check", "--status", CHECKSUMS_AT_START])[0] != 0,
        "can_stop_program": can_stop_program(module, service["MainPID"]),
        "directories_to_create": directories_to_create(module, module.params["log_dirs"]),
    }
    if module.params["address"]:
        result["presents_certificate"] = presents_certificate(module.params["address"])
    module.exit_json(changed=False, **result)


if __name__ == "__main__":
    main()
