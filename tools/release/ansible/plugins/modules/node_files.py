#!/usr/bin/python
DOCUMENTATION = """
module: node_files
short_description: Create the directories and certificate files of a Millrace node
description:
  - The service's user can put links into /var/lib/millrace, so the module writes there as that user, and not as root.
author: The Millrace authors
options:
  log_dirs: {description: The absolute paths of the log dirs., type: list, elements: str, default: []}
  key_store: {description: The text of node.pem., type: str, required: true}
  authority: {description: The text of ca.pem., type: str, required: true}
  replace: {description: Whether to replace an existing node.pem., type: bool, default: false}
"""

import contextlib
import os
import pwd
import tempfile

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.millrace.cluster.plugins.module_utils.properties import HOME, read


@contextlib.contextmanager
def acting_as(user):
    os.setegid(user.pw_gid)
    os.seteuid(user.pw_uid)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setegid(0)


def create_directory(module, path, user):
    """Reports whether the directory had to be created, or given to the user."""
    if os.path.exists(path) and os.stat(path).st_uid == user.pw_uid:
        return False
    if not module.check_mode:
        os.makedirs(path, mode=0o700, exist_ok=True)
        os.chown(path, user.pw_uid, user.pw_gid)
        os.chmod(path, 0o700)
    return True


def write_file(module, name, text, replace):
    """Reports whether the file had to be written."""
    path = os.path.join(HOME, name)
    if os.path.exists(path) and (not replace or read(path) == text):
        return False
    if not module.check_mode:
        descriptor, temporary = tempfile.mkstemp(dir=HOME)
        with open(descriptor, "w", encoding="utf-8") as file:
            file.write(text)
            file.flush()
            os.fsync(descriptor)
        os.rename(temporary, path)
    return True


def main():
    module = AnsibleModule({
        "log_dirs": {"type": "list", "elements": "str", "default": []},
        "key_store": {"type": "str", "required": True, "no_log": True},
        "authority": {"type": "str", "required": True},
        "replace": {"type": "bool", "default": False},
    }, supports_check_mode=True)
    user, log_dirs = pwd.getpwnam("millrace"), [os.path.normpath(path) for path in module.params["log_dirs"]]
    in_home = [path for path in log_dirs if path.startswith(HOME + "/")]
    changes = [create_directory(module, path, user) for path in [HOME] + log_dirs if path not in in_home]
    with acting_as(user):
        changes += [create_directory(module, path, user) for path in in_home]
        changes.append(write_file(module, "node.pem", module.params["key_store"], module.params["replace"]))
        changes.append(write_file(module, "ca.pem", module.params["authority"], False))
    module.exit_json(changed=any(changes))


if __name__ == "__main__":
    main()
