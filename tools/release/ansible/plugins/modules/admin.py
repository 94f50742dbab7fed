#!/usr/bin/python
DOCUMENTATION = """
module: admin
short_description: Run a millrace command as the cluster's administrator
description:
  - Runs on the machine that runs Ansible. So the command sees the cluster as a client does, whichever package and config a node has.
  - The module also runs in check mode, and reports no change. The task must say what the command changes.
author: The Millrace authors
options:
  command: {description: 'The arguments, such as [cluster, status].', type: list, elements: str, required: true}
  profile: {description: The administrator's profile., type: path, required: true}
  addresses: {description: The addresses of the nodes., type: list, elements: str, required: true}
  program: {description: 'The millrace program. By default it is the one in the PATH, or else the one in the package.', type: path}
  package: {description: A deb or an rpm of Millrace., type: path}
"""

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.millrace.cluster.plugins.module_utils.program import PROGRAM_ARGUMENTS, find_program
from ansible_collections.millrace.cluster.plugins.module_utils.properties import CLIENT_PORT, join_host_port


def main():
    module = AnsibleModule({
        "command": {"type": "list", "elements": "str", "required": True},
        "profile": {"type": "path", "required": True},
        "addresses": {"type": "list", "elements": "str", "required": True},
        **PROGRAM_ARGUMENTS,
    }, supports_check_mode=True)
    command = module.params["command"]
    brokers = ",".join(join_host_port(address, CLIENT_PORT) for address in module.params["addresses"])
    connection = ["--profile", module.params["profile"], "--brokers", brokers]
    status, output, errors = module.run_command([find_program(module, command)] + command + connection)
    if status != 0:
        module.fail_json(msg=(output + errors).replace("--accept-outage", "-e millrace_accept_outage=true").splitlines())
    module.exit_json(changed=False, stdout=output)


if __name__ == "__main__":
    main()
