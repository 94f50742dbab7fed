DOCUMENTATION = """
name: lock
short_description: Keep two runs from changing one cluster at the same time
description:
  - Writes the identity of this ansible-playbook process to a file, and fails if the file names another process that still runs.
  - The lock ends with the process, so an interrupted run blocks nobody. It does not see the runs on other machines.
author: The Millrace authors
options:
  _terms: {description: The path of the file., required: true}
"""

import fcntl
import os
import subprocess

from ansible.errors import AnsibleError
from ansible.plugins.lookup import LookupBase


def identify(pid):
    """Returns the PID with the start time of its process, because PIDs are used again."""
    command = ["ps", "-o", "lstart=", "-p", pid]
    return pid + " " + subprocess.run(command, capture_output=True, text=True, check=False, env={**os.environ, "LC_ALL": "C", "TZ": "UTC"}).stdout


class LookupModule(LookupBase):
    def run(self, terms, variables=None, **kwargs):
        own = identify(str(os.getppid()))  # a task runs in a child of ansible-playbook
        with open(terms[0], "a+", encoding="utf-8") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.seek(0)
            holder = file.read()
            if holder not in ("", own) and holder == identify(holder.split()[0]):
                raise AnsibleError("Another playbook is changing this cluster, in process %s. Wait until it has ended." % holder.split()[0])
            file.truncate(0)
            file.write(own)
        return [True]
