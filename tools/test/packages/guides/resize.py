"""docs/growing.md, and the repairs of docs/cluster.md."""
from install import checked_load
from machine import eventually

DATA = "/var/lib/millrace/data"


def add_disk(c, node):
    node.root("mkfs.ext4 -q /dev/second; mount --mkdir /dev/second /mnt/disk2")
    node.follow("sudo install * /mnt/disk2/millrace")
    node.configure(f"log.dirs={DATA},/mnt/disk2/millrace")
    node.edit_unit("[Unit]\nRequiresMountsFor=/mnt/disk2/millrace\n[Service]\nReadWritePaths=/mnt/disk2/millrace")
    c.restart(node)


def start_spare(c):
    c.spare.root("rm -rf /var/lib/millrace/{*,.[!.]*}")
    c.install_node(c.spare, c.new_deb)
    c.spare.follow("sudo systemctl enable --now millrace")


def grow_and_shrink(c):
    a = c.admin
    a.run("millrace topic create orders --replicas 2; millrace topic create events; seq -f %0100000g 100 | millrace produce orders")
    with checked_load(c, "during-growth"):
        a.follow("millrace topic alter * --replicas 3")
        a.follow("millrace security add-node *")
        start_spare(c)
        a.follow("millrace cluster voter add 4")
        a.follow("millrace cluster voter remove 1")
        a.follow("millrace cluster voter list", "10.0.0.4")
        a.follow("millrace cluster maintenance *")

        a.run("millrace config set reassignment.throttled.rate=10000")  # so that the move lasts until it is canceled
        a.follow("millrace cluster move orders * --to *", "continues with the moves",
                 form="timeout --foreground -s INT 8 {}", status=(124,))
        a.follow("millrace cluster moves", "orders")
        a.follow("millrace cluster move orders * --cancel")

        a.follow("millrace config set reassignment.*")
        a.follow("millrace cluster balance*")
        a.follow("millrace config set cluster.balance.auto=true")
        a.run("millrace config set --unset cluster.balance.auto")
        a.run("millrace cluster voter add 1")
        a.follow("millrace cluster voter remove 4")
        a.follow("millrace cluster drain 4*")
        eventually(lambda: c.spare.root("systemctl show millrace -p ActiveState", "=inactive"))


def empty_a_disk(c):
    with checked_load(c, "during-new-disk"):
        add_disk(c, c.nodes[0])
        c.admin.follow("millrace config set cordoned.*", **{"/mnt/disk1/millrace": DATA})
        c.admin.follow("millrace cluster move --all *")
        eventually(lambda: c.nodes[0].root(f"test -d /mnt/disk2/millrace/orders-0 -a ! -d {DATA}/orders-0"))


def lose_majority(c):
    a = c.admin
    survivor, *lost = c.nodes
    c.await_health()
    for node in c.nodes:
        node.follow("sudo systemctl stop millrace")
    survivor.follow("*millrace recover-quorum*", "epoch")
    survivor.follow("*millrace recover-quorum*", quorum="quorum --yes")
    survivor.follow("sudo systemctl start millrace")
    a.follow("millrace cluster elect events *")
    a.follow("millrace cluster elect --unclean")
    for node in lost:
        node.root(f"rm -r {DATA}")
        node.configure(f"controller.quorum.bootstrap.servers={survivor.address}:9094")
        node.follow("sudo systemctl start millrace")
    a.follow("millrace cluster voter add 2 3")
    c.await_health()
    a.run("millrace consume orders | wc -l", "^100$")


def replace_node(c):
    with checked_load(c, "during-replacement"):
        c.nodes[2].root("systemctl kill --signal KILL millrace; systemctl stop millrace")
        start_spare(c)
        c.admin.follow("millrace cluster replace 3 *")
        c.await_health()
    c.admin.follow("millrace cluster replace", form="{} 3 --with 4")  # the guide says that it can be repeated


STEPS = grow_and_shrink, empty_a_disk, lose_majority, replace_node
