#!/usr/bin/python
DOCUMENTATION = """
module: config
short_description: Write the config file of a Millrace node
description:
  - Writes /etc/millrace/millrace.properties, and runs C(millrace serve --check). If the check fails, the previous file is put back.
  - The check also runs if the file is unchanged, because the program may be new.
  - Values may be secrets, so the diff has only the names of the configs.
author: The Millrace authors
options:
  content:
    description: The text of the file.
    type: str
    required: true
  keep_edits:
    description: Fail instead of changing or removing configs, unless the file is as this module has written it.
    type: bool
    default: true
"""

import grp
import hashlib
import os
import shlex
import tempfile

from ansible.module_utils.basic import AnsibleModule
from ansible_collections.millrace.cluster.plugins.module_utils.properties import CONFIG, PROGRAM, parse, read

ENVIRONMENT = "/etc/millrace/environment"


def with_header(content):
    checksum = hashlib.sha256(content.encode(errors="surrogateescape")).hexdigest()[:16]
    return "# Written by Ansible. Set millrace_config in the inventory instead of editing this file. Checksum: %s\n%s" % (checksum, content)


def is_edited(text):
    return text != with_header(text.partition("\n")[2])


def replace_config(text):
    descriptor, path = tempfile.mkstemp(dir=os.path.dirname(CONFIG))
    with open(descriptor, "w", encoding="utf-8", errors="surrogateescape") as file:
        os.fchown(descriptor, 0, grp.getgrnam("millrace").gr_gid)
        os.fchmod(descriptor, 0o640)
        file.write(text)
        file.flush()
        os.fsync(descriptor)
    os.rename(path, CONFIG)


def check(module):
    """Returns the output of a failed check, or None."""
    # A node that waits for its cluster holds its HTTP port but no log dir yet, so the check would take it for another program.
    if module.run_command(["systemctl", "is-active", "millrace"])[1].strip() == "activating":
        return None
    # Variables that begin with MILLRACE_ set configs too, so the check needs the environment of the service.
    environment = dict(assignment.split("=", 1) for assignment in shlex.split(read(ENVIRONMENT), comments=True))
    try:
        status, output, errors = module.run_command([PROGRAM, "serve", "--check"], environ_update=environment, handle_exceptions=False)
    except OSError as error:
        return [str(error)]
    return None if status == 0 else (output + errors).splitlines() + ["The exit status was %d." % status]


def main():
    arguments = {"content": {"type": "str", "required": True, "no_log": True}, "keep_edits": {"type": "bool", "default": True}}
    module = AnsibleModule(arguments, supports_check_mode=True)
    old_text, new_text = read(CONFIG), with_header(module.params["content"])
    old, new = parse(old_text), parse(new_text)
    replaced = sorted(key for key in old if old[key] != new.get(key))
    # Dropping a config such as log.retention.hours could delete records.
    if replaced and module.params["keep_edits"] and is_edited(old_text):
        module.fail_json(msg="%s was edited by hand, and the inventory would change or remove these configs: %s. Add them to millrace_config, "
                             "but use millrace_log_dirs for log.dirs, and millrace_open_http for http.listen and http.ssl.enable. "
                             "To drop the edits, set millrace_overwrite_edits=true." % (CONFIG, ", ".join(replaced)))
    changed = new_text != old_text
    if not module.check_mode:
        if changed:
            replace_config(new_text)
        failure = check(module)
        if failure:
            replace_config(old_text)
            module.fail_json(msg="`millrace serve --check` has failed, so the node keeps its previous config and is not restarted. "
                                 "The new package and environment stay installed. If one of them is the cause, the node cannot start again "
                                 "until you have set the previous one and run the playbook again.", report=failure)
    diff = {
        "before": "".join("%s=(old value)\n" % key for key in replaced),
        "after": "".join("%s=(new value)\n" % key for key in sorted(new) if new[key] != old.get(key)),
    }
    module.exit_json(changed=changed, diff=diff)


if __name__ == "__main__":
    main()
