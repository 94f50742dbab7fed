"""Finds the millrace program on the machine that runs Ansible."""
import os
import shlex

PROGRAM_ARGUMENTS = {"program": {"type": "path"}, "package": {"type": "path"}}


def unpack(module):
    """Returns the program from the package, or None if it does not run on this machine."""
    package = module.params["package"]
    if not os.path.isfile(package):
        module.fail_json(msg="millrace_package is %s, which is no file. A relative path begins at the directory of the inventory." % package)
    archive = "rpm2archive - <%s | gzip -d" if package.endswith(".rpm") else "dpkg-deb --fsys-tarfile %s"
    command = archive % shlex.quote(package) + " | tar -x ./usr/bin/millrace && usr/bin/millrace version"
    if module.run_command(command, use_unsafe_shell=True, cwd=module.tmpdir)[0] != 0:
        return None
    return os.path.join(module.tmpdir, "usr/bin/millrace")


def find_program(module, command):
    """Returns the first of the given program, the one in the PATH and the one in the package that has the command."""
    group, verb = command[:2]
    for find in (lambda: module.params["program"], lambda: module.get_bin_path("millrace"), lambda: unpack(module)):
        program = find()
        if program and verb in module.run_command([program, group, "--help"])[1].split():
            return program
    return module.fail_json(msg="This machine needs a millrace that has the command `%s %s`, and cannot run one from %s. "
                                "Check millrace_package, or install version 1.2 or later here." % (group, verb, module.params["package"]))
