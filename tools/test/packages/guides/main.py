"""Runs the commands of the operating guides on secured nodes, each with its own systemd. Started by ../run.sh.

A step names commands by a pattern, and runs the text that the page has. A whole run fails if a page has a command that no step
has run, unless not-run.txt gives a reason. ARGS=guides:slips,resize runs only those parts.
"""
import sys
from pathlib import Path

import install
import measure
import operate
import pages
import playbooks
import resize
import secure
import slips
from cluster import Cluster


def fresh(c):
    c.install(c.new_deb)


PARTS = {
    "by-hand": [install.by_hand],
    "operate": [install.upgrade, *operate.STEPS, *secure.STEPS],
    "measure": [fresh, *measure.STEPS],
    "resize": [fresh, *resize.STEPS],
    "slips": [fresh, *slips.STEPS],
    "ansible": playbooks.STEPS,
}

chosen = sys.argv[2].partition(":")[2]
steps = [step for part in (chosen.split(",") if chosen else PARTS) for step in PARTS[part]]
cluster = Cluster(Path(sys.argv[1]))
try:
    cluster.connect()
    for step in steps:
        print(f"-- {step.__name__}")
        try:
            step(cluster)
        except Exception:
            for node in *cluster.nodes, cluster.spare:
                print(node.root("journalctl -u millrace -u background -n 20"))
            raise
finally:
    cluster.close()
if not chosen:
    pages.check_coverage()
