"""The runbook, backups and quotas."""
import re

import pages
from cluster import BACKGROUND
from machine import HOME, eventually

NAMES = dict(TOPIC="events", GROUP="readers", PARTITION=0, QUEUE="jobs", MIRROR="old", ID="crashed")


def groups_and_queues(c):
    a = c.admin
    a.run("millrace topic create events --partitions 1; seq 100 | millrace produce events; millrace consume events --group readers")
    a.follow("millrace group describe GROUP", "BEHIND", **NAMES)
    a.follow("millrace group seek GROUP *", TIME='"2h ago"', NEXT=42, **NAMES)
    a.follow("millrace consume", r"\A43$", form="{} events --group readers")
    a.follow("millrace group delete-offsets *", **NAMES)
    a.follow("millrace group seek", form="{} readers --topic events --to start")
    a.follow("millrace group delete", form="{} readers")
    a.follow("millrace topic trim", form="{} events --before 5 --partition 0")
    a.follow("millrace topic trim TOPIC *", OFFSET=10, **NAMES)
    a.run("millrace consume events", r"\A11$")
    a.follow("millrace topic alter TOPIC *", **NAMES)
    a.run("millrace queue create jobs; echo resize | millrace produce jobs --partition 0")
    a.follow("millrace queue describe QUEUE", "(?i)ready", **NAMES)
    a.follow("millrace queue * QUEUE", **NAMES)
    a.follow("millrace trace", form="{} jobs 0:0")
    a.follow("millrace queue purge", form="{} jobs")


def transactions(c):
    a = c.admin
    password = re.search('password="(.*?)"', a.path("secure/admin.properties").read_text())[1]
    login = pages.properties("docs/security.md", "ssl.ca.location").replace("billing", "admin").replace("PASSWORD", password)
    a.root(f"cd {HOME}/secure && {c.cache}/compose/bin/python /src/tools/test/packages/guides/transaction.py "
           f"bootstrap.servers=10.0.0.1 transactional.id=crashed transaction.timeout.ms=600000 {' '.join(login.split())}")
    a.follow("millrace txn list", "crashed.*Ongoing")
    a.follow("millrace txn describe ID", "events", **NAMES)
    a.follow("millrace txn list --hanging")
    # The coordinator knows this transaction, so it must be left alone.
    a.follow("millrace txn abort --hanging *", "Aborted 0", **NAMES)
    a.follow("millrace txn abort ID", **NAMES)


def clients_and_quotas(c):
    a = c.admin
    a.run("millrace user create alice --save alice.properties; millrace acl allow alice consume --topic events --group alice")
    a.run(BACKGROUND.format("millrace consume events --follow --profile alice.properties"))
    eventually(lambda: a.follow("millrace client list", "alice"))
    a.follow("millrace client close *")
    c.stop_background()
    a.follow("millrace quota *")
    a.run("millrace quota delete 'user=*' --yes; millrace quota delete 'ip=*' --yes")


def mirrors(c):
    a = c.admin
    source = f"{a.address}:9092"
    a.run(BACKGROUND.format(f"millrace serve --listen {source} --data-dir source"))
    eventually(lambda: a.run(f"MILLRACE_PROFILE= millrace topic create copied --brokers {source}"))
    a.run(f"millrace mirror create old --source {source}")
    eventually(lambda: a.follow("millrace mirror status MIRROR*", "copied", **NAMES))
    a.run("millrace mirror pause old")
    a.follow("millrace mirror resume MIRROR", **NAMES)
    a.follow("millrace mirror alter MIRROR *", **NAMES)
    a.run("millrace mirror promote old")
    a.follow("millrace mirror delete MIRROR", **NAMES)
    c.stop_background()


def store_and_schemas(c):
    a = c.admin
    for node in c.nodes:
        node.root("chown millrace: /mnt/store")
        node.configure(f"remote.storage.url=file:///mnt/store\nschema.registry.listener={node.address}:8081")
        node.edit_unit("[Service]\nReadWritePaths=/mnt/store")
        c.restart(node)
    eventually(lambda: a.follow("millrace doctor --cluster"))
    a.follow("millrace backup")
    a.follow("millrace backup --every *")
    a.follow("millrace backup verify *")
    a.follow("millrace backup delete", form="{} 1")
    a.follow("millrace tier *", **NAMES)
    a.follow("millrace schema list")


def log_level(c):
    c.admin.follow("millrace cluster log-level debug *", "debug")
    c.admin.follow("millrace cluster log-level info", "info")


def stopped_node(c):
    node = c.nodes[0]
    c.admin.follow("millrace verify --cluster")
    node.follow("sudo systemctl stop millrace")
    eventually(lambda: node.follow("*journalctl -u millrace*", "shutdown complete; all data is on disk"))
    node.follow("*millrace dump --records *", "100")
    node.follow("*millrace verify [!-]*", DIR="/var/lib/millrace/data")
    node.follow("millrace dump --records", form="sudo {} /var/lib/millrace/data/events-0")
    node.follow("millrace verify", form="sudo {} /var/lib/millrace/data")
    node.follow("date -u")
    node.follow("sudo systemctl reset-failed millrace")
    node.follow("sudo systemctl start millrace")
    c.await_health()


STEPS = groups_and_queues, transactions, clients_and_quotas, mirrors, store_and_schemas, log_level, stopped_node
