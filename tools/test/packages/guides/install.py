"""Starting a cluster by hand, and upgrading an installed one."""
from contextlib import contextmanager

import pages
from cluster import BACKGROUND
from machine import COMMAND_SECONDS, eventually, host


@contextmanager
def checked_load(c, topic):
    """Writes up to 20 numbers a second. All must be acknowledged, and be read back once and in order."""
    c.admin.run(f"millrace topic create {topic} --partitions 6; touch {topic}.run")
    producer = c.admin.start(
        f"while test -e {topic}.run; do echo $((++n)):$n; sleep 0.05; done | tee {topic}.sent | millrace produce {topic} -K :")
    yield
    c.admin.run(f"rm {topic}.run")
    output, _ = producer.communicate(timeout=COMMAND_SECONDS)
    assert producer.returncode == 0, output
    sent = len(c.admin.path(f"{topic}.sent").read_text().split())
    read = [tuple(map(int, line.split())) for line in c.admin.run(rf"millrace consume {topic} --format '%p %v\n'").splitlines()]
    assert sent > 0 and sorted(n for _, n in read) == list(range(1, sent + 1)), f"{sent} records were sent, and {len(read)} read"
    assert sorted(read, key=lambda record: record[0]) == sorted(read), "records were reordered"
    print(f"ok: {topic} has its {sent} records, once and in order")


def by_hand(c):
    """The tutorial's secured cluster, and a cluster without security."""
    c.erase()
    for machine in c.machines:
        machine.receive(c.new_deb)
        machine.run("dpkg-deb -x ./*.deb . && mv usr/bin . && ln bin/millrace .")
    c.admin.follow("bin/millrace security init *")
    for node in c.nodes:
        node.receive(c.admin.path(f"secure/node{node.number}/*"))
        node.follow("./millrace serve *", form=BACKGROUND)
    for node in c.nodes:
        eventually(lambda: node.run("./millrace ready"))
    c.admin.follow("export MILLRACE_PROFILE=*")
    for command in pages.commands("*bin/millrace *")[1:]:
        c.admin.follow(command, "hello" if "consume" in command else "")
    c.stop_background()

    c.erase()
    for node in c.nodes:
        c.install_package(node, c.new_deb)
        config = pages.properties("docs/cluster.md", "controller.quorum.voters")
        node.path("plain").write_text(config.replace("id=1", f"id={node.number}").replace("//10.0.0.1", f"//{node.address}"))
        node.follow("millrace serve --config FILE", form=BACKGROUND, FILE="plain")
    c.install_package(c.spare, c.new_deb)
    c.spare.follow("millrace serve --join *", form=BACKGROUND)
    eventually(lambda: c.spare.run("millrace cluster status --brokers 10.0.0.1:9092", "10.0.0.4:9092"))
    c.stop_background()


def upgrade(c):
    """A rolling upgrade from the previous release, in which one node goes back once."""
    old_deb, = c.cache.glob("1.0.0/*.deb")
    c.install(old_deb)
    version = host(f"{pages.ROOT}/tools/release/packages/version.sh")
    first = c.nodes[0]
    with checked_load(c, "during-upgrade"):
        c.install_package(c.admin, c.new_deb)
        c.install_package(first, c.new_deb)
        c.restart(first)
        c.admin.follow("millrace cluster status", version)
        c.install_package(first, old_deb, "--yes --allow-downgrades")
        c.restart(first)
        for node in c.nodes:
            c.install_package(node, c.new_deb)
            c.restart(node)
            node.root("/proc/$(systemctl show millrace --value -p MainPID)/exe version", version)
        c.admin.follow("millrace cluster upgrade")
        c.admin.follow("millrace cluster elect")
    tools_need_no_flags(first)


def tools_need_no_flags(node):
    node.run("sudo millrace ready", "^ok")
    node.run("sudo millrace cluster status", "10.0.0.3")
    node.run("sudo -u millrace millrace cluster status", "10.0.0.3")
    node.run("sudo millrace top", "MOSTLY")
    node.run("sudo millrace profile", r"\.tar\.gz")
    node.run("sudo millrace user create saved-$RANDOM --save -", r"^bootstrap.servers=(10\.0\.0\.\d:9092,?){3}$")
    # The exit status depends on how the machine is tuned.
    node.follow("sudo millrace doctor", "/var/lib/millrace/data", status=(0, 1))
    node.run("millrace cluster status", "sudo", status=(1,))
