#!/usr/bin/python
DOCUMENTATION = """
module: identities
short_description: Find, create or renew the files of Millrace nodes
description:
  - Runs C(millrace security) on the machine that runs Ansible, so that the authority's key never reaches a node.
  - A node is found by the address in its config file, so the order of the inventory may change.
author: The Millrace authors
options:
  dir: {description: The directory of the authority., type: path, required: true}
  addresses: {description: The addresses of the nodes., type: list, elements: str, required: true}
  action:
    description: C(create) writes the files of the addresses that have none. C(renew) replaces the certificates of all addresses.
    type: str
    choices: [find, create, renew]
    default: find
  voters: {description: How many of the first addresses are the voters of a new cluster., type: int, default: 3}
  aliases: {description: Further host names for the certificates of a new cluster., type: list, elements: str, default: []}
  validity: {description: How long new certificates are valid., type: str, default: 730d}
  program: {description: 'The millrace program. By default it is the one in the PATH, or else the one in the package.', type: path}
  package: {description: A deb or an rpm of Millrace., type: path}
"""

RETURN = """
nodes: {description: The id and the dir of each address that has files., type: dict, returned: always}
authority: {description: 'The SHA-256 of ca.pem, or an empty string.', type: str, returned: always}
"""

import glob
import os
import re
import shlex

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.millrace.cluster.plugins.module_utils.properties import parse, read


def find_nodes(directory):
    """Returns the nodes by address. If an address was used again, the node with the highest ID has it."""
    nodes = []
    for path in glob.glob(os.path.join(glob.escape(directory), "node*", "server.properties")):
        config = parse(read(path))
        address = re.search(r"CLIENT://\[?([^],]*?)]?:\d+(,|$)", config["listeners"]).group(1)
        nodes.append((int(config["node.id"]), address, os.path.dirname(path)))
    return {address: {"id": node_id, "dir": path} for node_id, address, path in sorted(nodes)}


def find_program(module):
    program = module.params["program"] or module.get_bin_path("millrace")
    if program:
        return program
    package = shlex.quote(module.params["package"])
    archive = "rpm2archive - <%s | gzip -d" if module.params["package"].endswith(".rpm") else "dpkg-deb --fsys-tarfile %s"
    program = os.path.join(module.tmpdir, "usr/bin/millrace")
    command = "%s | tar -x ./usr/bin/millrace && %s version" % (archive % package, shlex.quote(program))
    status, _, errors = module.run_command(command, use_unsafe_shell=True, cwd=module.tmpdir)
    if status != 0:
        module.fail_json(msg="This machine needs the program millrace to issue certificates, and cannot run the one in %s: %s "
                             "Check millrace_package, or put the program in the PATH, or set millrace_program." % (package, errors))
    return program


def commands_to_create(module, nodes):
    """Returns the arguments of `millrace security` that give every address its files."""
    missing = [address for address in module.params["addresses"] if address not in nodes]
    last_id, commands = max([node["id"] for node in nodes.values()], default=0), []
    if not os.path.exists(os.path.join(module.params["dir"], "ca.pem")):
        last_id = module.params["voters"]
        if last_id not in (1, 3, 5) or last_id > len(missing):
            module.fail_json(msg="millrace_voters must be 1, 3 or 5, and at most the number of hosts.")
        commands.append(["init"] + missing[:last_id] + ["--alias=" + alias for alias in module.params["aliases"]])
        missing = missing[last_id:]
    return commands + [["add-node", str(node_id), address] for node_id, address in enumerate(missing, last_id + 1)]


def main():
    module = AnsibleModule({
        "dir": {"type": "path", "required": True},
        "addresses": {"type": "list", "elements": "str", "required": True},
        "action": {"type": "str", "choices": ["find", "create", "renew"], "default": "find"},
        "voters": {"type": "int", "default": 3},
        "aliases": {"type": "list", "elements": "str", "default": []},
        "validity": {"type": "str", "default": "730d"},
        "program": {"type": "path"},
        "package": {"type": "path"},
    }, supports_check_mode=True)
    directory, addresses = module.params["dir"], module.params["addresses"]
    if len(set(addresses)) < len(addresses):
        module.fail_json(msg="Two hosts have the same address. Give each its own millrace_address.")
    nodes, commands = find_nodes(directory), []
    if module.params["action"] == "create":
        commands = commands_to_create(module, nodes)
    elif module.params["action"] == "renew":
        commands = [["renew"] + [os.path.join(nodes[address]["dir"], "node.pem") for address in addresses]]
    if commands and not module.check_mode:
        program = find_program(module)
        for command in commands:
            module.run_command([program, "security"] + command + ["--dir", directory, "--valid", module.params["validity"]], check_rc=True)
    module.exit_json(changed=bool(commands), nodes=find_nodes(directory), authority=module.sha256(os.path.join(directory, "ca.pem")) or "")


if __name__ == "__main__":
    main()
