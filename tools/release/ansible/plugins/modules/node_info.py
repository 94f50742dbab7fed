#!/usr/bin/python
DOCUMENTATION = """
module: node_info
short_description: Describe the Millrace node of a host
description: Reads the state of the node and its service. It changes nothing, and returns no secret.
author: The Millrace authors
options:
  address: {description: The node's address., type: str, required: true}
  log_dirs:
    description: The log dirs that the node is to have. The module fails if changing to them could lose data.
    type: list
    elements: str
  listens_at_address: {description: Whether to fail unless the address is one of this host., type: bool, default: false}
  ask_certificate: {description: Whether to connect to the node and compare its certificate., type: bool, default: false}
"""

RETURN = """
active: {description: Whether the service has started and runs., type: bool, returned: always}
in_use: {description: Whether the node runs or has data., type: bool, returned: always}
finds_data: {description: Whether one of log_dirs has the data of a node., type: bool, returned: always}
id: {description: The node.id in the config file., type: int, returned: always}
joins_through: {description: 'The controller.quorum.bootstrap.servers in the config file, or an empty string.', type: str, returned: always}
authority: {description: 'The SHA-256 of ca.pem, or an empty string.', type: str, returned: always}
outdated: {description: Whether the program or the settings have changed since the last start., type: bool, returned: always}
presents_certificate: {description: Whether the node uses the certificate in node.pem., type: bool, returned: with ask_certificate}
"""

import ipaddress
import os
import pwd
import re
import socket
import ssl

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.millrace.cluster.plugins.module_utils.properties import CLIENT_PORT, CONFIG, HOME, parse, read

# The unit's ExecStartPre writes this file.
CHECKSUMS_AT_START = "/run/millrace-started.sha256"


def service_properties(module):
    command = ["systemctl", "show", "millrace", "--property=ActiveState,FragmentPath"]
    return parse(module.run_command(command, check_rc=True)[1])


def entries(path):
    return set(os.listdir(path)) - {"lost+found"} if os.path.isdir(path) else set()


def configured_log_dirs(config):
    paths = config.get("log.dirs", config.get("log.dir", "data")).split(",")
    return [os.path.normpath(os.path.join(HOME, path.strip())) for path in paths if path.strip()]


def is_owned_by_service(path):
    try:
        return os.stat(path).st_uid == pwd.getpwnam("millrace").pw_uid
    except (FileNotFoundError, KeyError):
        return False


def check_log_dirs(module, wanted, current):
    """Fails unless the node can safely go from the current log dirs to the wanted ones."""
    for path in wanted:
        if not os.path.isabs(path):
            module.fail_json(msg="millrace_log_dirs has %s, which is not an absolute path." % path)
        if is_owned_by_service(path):
            continue
        if "meta.properties" in entries(path):
            module.fail_json(msg="The log dir %s has the data of a node, but does not belong to the user millrace. If it is this node's data, "
                                 "install the package, and run `sudo chown -R millrace:millrace %s`." % (path, path))
        if entries(path):
            module.fail_json(msg="The log dir %s is not empty, and does not belong to the user millrace. Name a new directory in it." % path)
        if path in current:
            module.fail_json(msg="The node's log dir %s is missing. Mount its disk. If the disk was replaced and the data is lost, "
                                 "create the directory with `sudo install -d -o millrace -g millrace %s`." % (path, path))
        parent = os.path.dirname(path)
        if parent != HOME and not os.path.isdir(parent):
            module.fail_json(msg="The log dir %s cannot be created, because %s does not exist. Is its disk mounted?" % (path, parent))
    for path in current:
        partitions = sorted(name for name in entries(path) if re.search(r"-\d+$", name) and os.path.isdir(os.path.join(path, name)))
        if partitions and path not in wanted:
            module.fail_json(msg="millrace_log_dirs lacks %s, which still holds partitions such as %s. Keep it in the list, "
                                 "or first move the partitions with `millrace cluster move --all`." % (path, partitions[0]))


def check_address(module, address):
    """Fails for the address of another machine, and for a host name that means loopback here, as is usual in Debian's /etc/hosts."""
    try:
        family, _, _, _, (resolved, *_) = socket.getaddrinfo(address, None)[0]
        with socket.socket(family) as probe:
            probe.bind((resolved, 0))
    except OSError as error:
        module.fail_json(msg="This host cannot listen at %s (%s). Check that Ansible has reached the right machine, "
                             "and set millrace_address to one of its addresses." % (address, error))
    if ipaddress.ip_address(resolved).is_loopback and address not in (resolved, "localhost"):
        module.fail_json(msg="On this host, %s resolves to %s, which other machines cannot reach. Correct /etc/hosts, "
                             "or set millrace_address to an IP address." % (address, resolved))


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
    module = AnsibleModule({
        "address": {"type": "str", "required": True},
        "log_dirs": {"type": "list", "elements": "str"},
        "listens_at_address": {"type": "bool", "default": False},
        "ask_certificate": {"type": "bool", "default": False},
    }, supports_check_mode=True)
    service, config = service_properties(module), parse(read(CONFIG))
    if service.get("FragmentPath", "").startswith(("/usr/local/", "/etc/")):
        module.fail_json(msg="The unit %s would take precedence over the package's. Remove it, and /usr/local/bin/millrace." % service["FragmentPath"])
    if module.params["listens_at_address"]:
        check_address(module, module.params["address"])
    if module.params["log_dirs"] is not None:
        # The package's own config file has no node.id, and its log dir does not exist yet.
        current = configured_log_dirs(config) if "node.id" in config else []
        check_log_dirs(module, [os.path.normpath(path) for path in module.params["log_dirs"]], current)
    active = service["ActiveState"] == "active"
    result = {
        "active": active,
        "in_use": active or any(map(entries, configured_log_dirs(config))),
        "finds_data": any("meta.properties" in entries(path) for path in module.params["log_dirs"] or []),
        "id": int(config["node.id"]) if config.get("node.id", "").isdigit() else None,
        "joins_through": config.get("controller.quorum.bootstrap.servers", ""),
        "authority": module.sha256(HOME + "/ca.pem") or "",
        "outdated": module.run_command(["sha256sum", "--check", "--status", CHECKSUMS_AT_START])[0] != 0,
    }
    if module.params["ask_certificate"]:
        result["presents_certificate"] = presents_certificate(module.params["address"])
    module.exit_json(changed=False, **result)


if __name__ == "__main__":
    main()
