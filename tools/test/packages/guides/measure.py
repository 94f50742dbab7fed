"""Benchmarks and profiles."""
from install import checked_load

# The machines share their processors and one disk, so the figures mean nothing, and the runs are kept short.
SHORT = "{} --duration 2s --max-bytes 64MiB"


def benchmark(c):
    a = c.admin
    a.follow("millrace cluster self-test", "/var/lib/millrace/data")
    a.follow("millrace user create alice *")
    a.follow("millrace acl allow alice *")
    a.follow("millrace bench --profile *", form=SHORT)
    a.follow("millrace bench --brokers node1:9092", "(?i)limit", form=SHORT + " --profile alice.properties", node1="10.0.0.1")
    a.follow("millrace bench * --against *", form=SHORT, **{"node1": "10.0.0.1", "kafka1:9092": "alice.properties"})
    a.follow("millrace bench", form=SHORT + " --json | tee before.json >after.json")
    a.follow("millrace bench report *")


def profile(c):
    node = c.nodes[0]
    c.admin.follow("millrace top", "MOSTLY")
    node.follow("sudo millrace profile --bundle", r"\.tar\.gz")
    node.run("sudo millrace profile --bundle --duration 1s -o - | tar xzO --wildcards '*/log.txt'", r"millrace\[\d+\]")
    with checked_load(c, "during-profile"):
        node.follow("sudo millrace profile -o *", form="{} && test -s cpu.pprof")
    node.follow("sudo perf script *", form="{} && grep -q eventloop perf.svg")


STEPS = benchmark, profile
