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
founded: {description: Whether a node of the cluster has ever been seen running., type: bool, returned: always}
"""

import glob
import os
import re

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.millrace.cluster.plugins.module_utils.program import PROGRAM_ARGUMENTS, find_program
from ansible_collections.millrace.cluster.plugins.module_utils.properties import parse, read


def find_nodes(directory):
    """Returns the nodes by address. If an address was used again, the node with the highest ID has it."""
    nodes = []
    for path in glob.glob(os.path.join(glob.escape(directory), "node*", "server.properties")):
        config = parse(read(path))
        address = re.search(r"CLIENT://\[?([^],]*?)]?:\d+(,|$)", config["listeners"]).group(1)
        nodes.append((int(config["node.id"]), address, os.path.dirname(path)))
    return {address: {"id": node_id, "dir": path} for node_id, address, path in sorted(nodes)}


def is_founded(module):
    return os.path.exists(os.path.join(module.params["dir"], "founded"))


def commands_to_create(module, nodes):
    """Returns the arguments of `millrace security` that give every address its files."""
    missing = [address for address in module.params["addresses"] if address not in nodes]
    unlisted = [address for address in nodes if address not in module.params["addresses"]]
    if missing and unlisted and not is_founded(module):
        module.fail_json(msg="The cluster has never run, and was prepared for a node at %s, which the inventory lacks. To start over, remove %s. "
                             "On each host, stop the service, empty /var/lib/millrace and remove /etc/millrace/millrace.properties."
                             % (unlisted[0], module.params["dir"]))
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
        **PROGRAM_ARGUMENTS,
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
        program = find_program(module, ["security", "init"])
        for command in commands:
            module.run_command([program, "security"] + command + ["--dir", directory, "--valid", module.params["validity"]], check_rc=True)
    authority = module.sha256(os.path.join(directory, "ca.pem")) or ""
    module.exit_json(changed=bool(commands), nodes=find_nodes(directory), authority=authority, founded=is_founded(module))


if __name__ == "__main__":
    main()
