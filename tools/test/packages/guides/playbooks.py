"""docs/ansible.md, with Debian's Ansible on the administrator's machine and SSH to the nodes."""
import json
import os
import re
import signal
import subprocess
import textwrap

import pages
from install import checked_load
from machine import CONFIG, eventually

CONFIG_SECRET, ENVIRONMENT_SECRET = "config-secret-4711", "environment-secret-4711"
HUGE_PAGES = "/sys/kernel/mm/transparent_hugepage/enabled"


def all_nodes(c):
    return [*c.nodes, c.spare]


def set_variables(c, **variables):
    """Sets variables beside the guide's inventory. They take precedence over those in it."""
    path = c.admin.path("group_vars/millrace.json")
    path.write_text(json.dumps(json.loads(path.read_text()) | variables))


def set_configs(c, **configs):
    secret = {"ssl.key.password": CONFIG_SECRET}
    set_variables(c, millrace_config=secret | {key.replace("_", "."): value for key, value in configs.items()})


def use_package(c, deb):
    c.admin.receive(deb, "millrace.deb")


def play(c, arguments, prints="", fails=False):
    """Runs a playbook, and returns the number of changes. The guide's text is used if it has the command."""
    command = f"ansible-playbook -i hosts.yml millrace.cluster.{arguments}"
    output = c.admin.run(f"{command} -vv --diff", prints, status=(2,) if fails else (0,))
    pages.ran.add(command)
    secrets = [CONFIG_SECRET, ENVIRONMENT_SECRET, "PRIVATE KEY", "salt="]
    if c.admin.path("secure").exists():
        secrets += re.findall(r'password="(\w+)"', c.admin.path("secure/admin.properties").read_text())
    assert not [secret for secret in secrets if secret in output], f"{command} shows a secret"
    changes = sum(int(n) for n in re.findall(r"changed=(\d+)", output))
    print(f"ok: {command}: {'stopped' if fails else 'passed'} after {changes} changes")
    return changes


def processes(c):
    """Returns the node's PID on each machine, or 0."""
    return [int(node.root("systemctl show millrace --value -p MainPID")) for node in all_nodes(c)]


def restarted_since(c, before):
    return [new != old for new, old in zip(processes(c), before)]


def prepare(c):
    c.erase()
    a = c.admin
    for machine in c.machines:
        machine.receive(c.cache / ("ansible-debs" if machine is a else "ssh-debs"), "debs")
        machine.root("find /home/pat/debs -name '*.deb' -exec dpkg --install {} +; rm -rf /home/pat/debs /run/nologin")
    key = a.run("mkdir .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; cat .ssh/id_ed25519.pub")
    for node in all_nodes(c):
        node.run(f"mkdir .ssh; echo '{key}' >.ssh/authorized_keys; sudo systemctl start ssh")
        a.run(f"ssh-keyscan {node.address} >>.ssh/known_hosts")
    a.receive(pages.ROOT / "dist/millrace-cluster-*.tar.gz")
    a.exports = "export LC_ALL=C.UTF-8 ANSIBLE_NOCOLOR=1 ANSIBLE_PIPELINING=1 ANSIBLE_COLLECTIONS_ON_ANSIBLE_VERSION_MISMATCH=ignore\n"
    a.follow("ansible-galaxy *")
    inventory = next(body for kind, body in pages.BLOCK.findall(pages.read("docs/ansible.md")) if kind == "yaml")
    a.path("hosts.yml").write_text(textwrap.dedent(inventory))
    a.run("mkdir group_vars; echo {} >group_vars/millrace.json")
    set_variables(c, millrace_environment={"GOMEMLIMIT": "1GiB", "AWS_SECRET_ACCESS_KEY": ENVIRONMENT_SECRET}, millrace_wait_seconds=60)
    set_configs(c)


def create_cluster(c):
    """The administrator's machine has no millrace yet, so the playbook takes it from the package."""
    old_deb, = c.cache.glob("1.1.0/*.deb")
    use_package(c, old_deb)
    assert play(c, "install --check") > 0
    assert not c.admin.path("secure").exists() and not c.nodes[0].path("/usr/bin/millrace").exists()
    play(c, "install", "file system")
    assert play(c, "install") == 0
    c.install_package(c.admin, c.new_deb)
    use_package(c, old_deb)  # that has removed it
    c.admin.exports += "export MILLRACE_PROFILE=secure/admin.properties\n"
    c.await_health()
    c.admin.run("curl -sf --cacert secure/ca.pem https://10.0.0.1:9644/readyz", "^ok")


def grow_upgrade_and_rotate(c):
    a = c.admin
    with checked_load(c, "during-playbooks"):
        # The new host comes first, which must not change the IDs of the others.
        before = processes(c)
        a.run(r"sed -i 's/^    10.0.0.1:/    10.0.0.4:\n&/' hosts.yml")
        play(c, "install")
        assert restarted_since(c, before) == [False, False, False, True]
        a.run("millrace cluster status", r"^4 +10\.0\.0\.4:9092 .* up")
        a.run(r"sed -i '/10.0.0.4:/d; s/^    10.0.0.3:/&\n    10.0.0.4:/' hosts.yml")

        before = processes(c)
        use_package(c, c.new_deb)
        assert play(c, "upgrade --check --diff") > 0
        assert processes(c) == before
        play(c, "upgrade", "The cluster is healthy")
        for node, pid in zip(all_nodes(c), processes(c)):
            assert node.root(f"sha256sum </proc/{pid}/exe") == a.run("sha256sum </usr/bin/millrace")
        play(c, "upgrade -e millrace_raise_feature_level=true")
        assert play(c, "upgrade -e millrace_raise_feature_level=true") == 0

        before, certificates = processes(c), presented_certificates(c)
        play(c, "rotate_certificates --check")
        assert presented_certificates(c) == certificates
        play(c, "rotate_certificates")
        assert not set(presented_certificates(c)) & set(certificates) and processes(c) == before


def presented_certificates(c):
    fetch = "import ssl, sys; print(ssl.get_server_certificate((sys.argv[1], 9092)))"
    return [c.admin.run(f"python3 -c '{fetch}' {node.address}") for node in all_nodes(c)]


def break_package(c, change):
    """Makes millrace.deb a package with the given change to its files."""
    use_package(c, c.new_deb)
    c.admin.run(f"""
        rm -rf broken; dpkg-deb --raw-extract millrace.deb broken
        (cd broken; {change}; sed -i 's/^Version: .*/&+broken/' DEBIAN/control)
        dpkg-deb -Znone --build broken millrace.deb""")


def stop_at_first_failure(c):
    with checked_load(c, "during-failed-upgrades"):
        before = processes(c)
        break_package(c, "truncate --size 1000 usr/bin/millrace")
        play(c, "upgrade", "serve --check.? has failed", fails=True)
        assert processes(c) == before

        break_package(c, "sed -i 's/^ExecStart=.*/& --no-such-flag/' usr/lib/systemd/system/millrace.service")
        for _ in "the first run", "a second run must not take down a second node":
            play(c, "upgrade", "has not come back(.|\\n)*no-such-flag", fails=True)
            assert restarted_since(c, before) == [True, False, False, False]
        c.nodes[1].root("dpkg-query --show millrace | grep -v broken")

        use_package(c, c.new_deb)
        play(c, "upgrade", "The cluster is healthy")
        assert restarted_since(c, before) == [True, False, False, False]


def complete_an_interrupted_run(c):
    with checked_load(c, "during-interruption"):
        before = processes(c)
        set_configs(c, log_retention_hours=99, auto_create_topics_enable=False)
        set_variables(c, millrace_log_dirs=["/var/lib/millrace/data", "/var/lib/millrace/second"])
        playbook = c.admin.start("ansible-playbook -i hosts.yml millrace.cluster.upgrade >/dev/null")

        def second_node_has_new_config():
            assert "=99" in c.nodes[1].path(CONFIG).read_text()
        eventually(second_node_has_new_config)
        os.killpg(playbook.pid, signal.SIGSTOP)
        play(c, "upgrade", "Another playbook", fails=True)
        os.killpg(playbook.pid, signal.SIGKILL)
        playbook.communicate()
        interrupted = processes(c)
        assert restarted_since(c, before) == [True, False, False, False]
        play(c, "upgrade", "The cluster is healthy")
        assert restarted_since(c, interrupted) == [False, True, True, True]
        c.admin.run("millrace cluster status | grep -c /var/lib/millrace/second", "^4$")


def refuse_what_could_lose_data(c):
    a, first, before = c.admin, c.nodes[0], processes(c)
    config = first.path(CONFIG).read_text()

    set_configs(c, log_retention_hour=8760)
    play(c, "upgrade", "log.retention.hour", fails=True)
    assert first.path(CONFIG).read_text() == config
    set_configs(c, log_retention_hours=99, auto_create_topics_enable=False)

    play(c, """upgrade -e '{"millrace_environment": {"MILLRACE_LOG_RETENTION_HOURS": "abc"}}'""", "serve --check.? has failed", fails=True)

    first.configure("log.retention.ms=-1")
    play(c, "upgrade", "edited by hand.*log.retention.ms", fails=True)
    play(c, "install -e millrace_secure_dir=lost", "is not the one in", fails=True)
    assert not a.path("lost").exists()
    a.run("mkdir host_vars; echo 'millrace_address: 10.0.0.9' >host_vars/10.0.0.1.yml")
    play(c, "install", "cannot listen at 10.0.0.9", fails=True)
    first.root("ip address add 10.0.0.9/24 dev eth0")
    play(c, "install", "has no node with that ID", fails=True)
    first.root("ip address del 10.0.0.9/24 dev eth0")
    a.run("rm -r host_vars")
    play(c, """upgrade -e '{"millrace_log_dirs": ["/etc"]}'""", "is not empty", fails=True)

    set_variables(c, millrace_log_dirs=["/var/lib/millrace/second"])
    play(c, "upgrade", "still holds partitions", fails=True)
    set_variables(c, millrace_log_dirs=["/var/lib/millrace/data", "/var/lib/millrace/second"])
    first.root("mv /var/lib/millrace/second /var/lib/millrace/unmounted")
    play(c, "install", "is missing. Mount its disk", fails=True)
    first.root("mv /var/lib/millrace/unmounted /var/lib/millrace/second; chown root /var/lib/millrace/second")
    play(c, "install", "has the data of a node.*chown", fails=True)
    first.root("chown millrace /var/lib/millrace/second")
    set_configs(c, broker_rack="{{ undefined }}")
    play(c, "upgrade", "uses an undefined variable", fails=True)

    a.run("millrace topic create single --partitions 4 --replicas 1")
    set_configs(c, log_retention_hours=100)
    play(c, "upgrade -e millrace_overwrite_edits=true", "need all of their replicas.*single-", fails=True)
    assert processes(c) == before
    play(c, "upgrade --limit 10.0.0.1 -e millrace_accept_outage=true")
    assert restarted_since(c, before) == [True, False, False, False]
    a.run("millrace topic delete single --yes")


def never_found_a_second_cluster(c):
    """All voters lose their disks. They must wait for the cluster, and the playbook must not wait for them without a limit."""
    c.spare.root("systemctl stop millrace")
    for node in c.nodes:
        node.root(f"systemctl stop millrace; mv {CONFIG} /root; mkdir /root/disk; mv /var/lib/millrace/* /var/lib/millrace-node /root/disk")
    for _ in "the nodes are empty", "they have started once":
        play(c, "install --limit 10.0.0.1,10.0.0.2,10.0.0.3 -e millrace_wait_seconds=10", "has not come back", fails=True)

    # Two of the disks return, and the third node copies its replicas.
    for node in c.nodes[1:]:
        node.root("systemctl stop millrace; rm -rf /var/lib/millrace/* /var/lib/millrace-node")
        node.root("mv /root/disk/millrace-node /var/lib; mv /root/disk/* /var/lib/millrace")
    play(c, "install", "The cluster is healthy")
    assert play(c, "upgrade") == 0
    c.admin.run("millrace consume during-playbooks --count 1")


def resume(process):
    """Lets a stopped process group run to its end, and returns its output."""
    while True:
        # nsenter stops itself when it notices that its child was stopped, which can be after the first SIGCONT.
        os.killpg(process.pid, signal.SIGCONT)
        try:
            return process.communicate(timeout=1)[0]
        except subprocess.TimeoutExpired:
            pass


def leave_nodes_alone_that_become_ready(c):
    """After a power cut, the nodes start by themselves while the administrator runs the playbook."""
    for node in all_nodes(c):
        node.root("systemctl stop millrace")
    first, *others = c.nodes
    first.root("systemctl start --no-block millrace")
    set_configs(c, log_retention_hours=101)
    playbook = c.admin.start("ansible-playbook -i hosts.yml millrace.cluster.install")
    next(line for line in playbook.stdout if "Copy the package" in line)
    os.killpg(playbook.pid, signal.SIGSTOP)
    for node in others:
        node.root("systemctl start --no-block millrace")
    for node in c.nodes:
        node.root("systemctl start millrace")
    before = processes(c)
    output = resume(playbook)
    assert playbook.returncode == 0, output
    assert restarted_since(c, before) == [False, False, False, True]


def apply_advice_only_if_asked(c):
    """The sandbox cannot change the kernel's settings, so a file stands in for one."""
    node = c.nodes[0]
    node.root(f"echo '[always] madvise' >/run/huge-pages; mount --bind /run/huge-pages {HUGE_PAGES}")
    assert play(c, "install --limit 10.0.0.1", "warning +huge pages") == 0
    node.root("cat /run/huge-pages", "always")
    # Any other advice would fail on this machine's read-only /sys and /proc/sys.
    for setting in node.root("millrace doctor 2>&1 | grep -o 'tee /sys/.*' | grep -v transparent_hugepage || true").split()[1::2]:
        node.root(f"for file in {setting}; do mount --bind $(mktemp -p /run) $file; done; mkdir -p /etc/udev/rules.d")
    play(c, "install --limit 10.0.0.1 -e millrace_apply_doctor_advice=true")
    node.root("cat /run/huge-pages /etc/tmpfiles.d/millrace-huge-pages.conf", "^madvise\n.*madvise$")


def go_back_to_the_previous_release(c):
    old_deb, = c.cache.glob("1.1.0/*.deb")
    use_package(c, old_deb)
    with checked_load(c, "during-downgrade"):
        play(c, "upgrade", "The cluster is healthy")


STEPS = (prepare, create_cluster, grow_upgrade_and_rotate, stop_at_first_failure, complete_an_interrupted_run, refuse_what_could_lose_data,
         never_found_a_second_cluster, leave_nodes_alone_that_become_ready, apply_advice_only_if_asked, go_back_to_the_previous_release)
