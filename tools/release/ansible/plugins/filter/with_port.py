DOCUMENTATION = """
name: with_port
short_description: Add a port to an address
description: Returns HOST:PORT, with an IPv6 address in brackets.
author: The Millrace authors
positional: _input, port
options:
  _input: {description: A host name or an IP address., type: str, required: true}
  port: {description: The port., type: int, required: true}
"""

from ansible_collections.millrace.cluster.plugins.module_utils.properties import join_host_port


class FilterModule:
    def filters(self):
        return {"with_port": join_host_port}
