"""The machines of the test, and the procedures that several parts need."""
import pages
from machine import Machine, eventually, host, new_disk

# Runs a command until Cluster.stop_background.
BACKGROUND = "sudo systemd-run --collect --unit background --uid pat --same-dir --setenv GOMEMLIMIT=1GiB {}"


class Cluster:
    """Three nodes, a spare machine, and the administrator's own machine."""

    def __init__(self, cache):
        self.cache = cache
        self.new_deb, = pages.ROOT.glob(f"dist/*_{host('dpkg --print-architecture')}.deb")
        self.machines = [Machine(number, cache / "node-debs") for number in (1, 2, 3, 4, 100)]
        *self.nodes, self.spare, self.admin = self.machines

    def connect(self):
        host("ip link add lan up type bridge")
        for machine in self.machines:
            machine.connect()
        # A device that all nodes mount stands in for a network file system.
        store = new_disk()
        self.admin.attach(store, "/dev/store")
        self.admin.root("mkfs.ext4 -q /dev/store")
        for node in *self.nodes, self.spare:
            node.attach(store, "/dev/store")
            node.attach(new_disk(), "/dev/nvme1n1")
            node.attach(new_disk(), "/dev/second")
            node.root("mount --mkdir /dev/store /mnt/store")
            for command in pages.commands_in(pages.read("docs/bare-metal.md#Disks")):
                node.follow(command)

    def close(self):
        for machine in self.machines:
            machine.sandbox.communicate()

    def stop_background(self):
        for machine in self.machines:
            machine.root("if systemctl is-active background; then systemctl stop background; fi")

    def erase(self):
        """Removes what an earlier part has installed."""
        for machine in self.machines:
            machine.exports = ""
            machine.root("""
                dpkg --purge millrace
                if mountpoint /mnt/disk2; then umount /mnt/disk2; fi
                shopt -s dotglob
                rm -rf /home/pat/* /home/pat/.local/state/millrace /var/lib/millrace/* /var/lib/millrace-node
                rm -rf /mnt/store/* /etc/millrace /etc/systemd/system/millrace.service.d""")

    def install_package(self, machine, deb, flags=""):
        machine.run("rm -f ./*.deb")
        machine.receive(deb)
        machine.follow("sudo apt install ./millrace*", form=f"{{}} {flags} </dev/null", amd64=deb.stem.split("_")[-1])

    def install_node(self, node, deb):
        self.install_package(node, deb)
        node.receive(self.admin.path(f"secure/node{node.number}"), "copy")
        for command in pages.commands_in(pages.read("OPERATIONS.md#Install as a service")):
            if command.startswith("sudo install "):
                node.follow(command, form="cd copy && {}")
        node.run("rm -r copy")
        node.configure(pages.properties("OPERATIONS.md", "http.listen").replace("10.0.0.1", node.address))
        # The sandbox may have no memory controller, and then only GOMEMLIMIT applies.
        node.edit_unit("[Service]\nMemoryMax=1G\nEnvironment=GOMEMLIMIT=1GiB")

    def install(self, deb):
        """Follows "Install as a service"."""
        self.erase()
        self.install_package(self.admin, deb)
        self.admin.follow("millrace security init 10.*")
        for node in self.nodes:
            self.install_node(node, deb)
        for node in self.nodes:
            node.follow("sudo systemctl enable --now millrace", form="{}" if node is self.nodes[-1] else "{} --no-block")
        self.admin.follow("export MILLRACE_PROFILE=*")
        self.await_health()

    def await_health(self, verdict="^The cluster is healthy"):
        eventually(lambda: self.admin.follow("millrace cluster status", verdict))

    def restart(self, node):
        """Follows "Rolling restart" for one node."""
        self.await_health("^The (cluster is|brokers are) healthy")  # a store needs attention until all nodes have it
        self.admin.follow("millrace cluster can-stop 1 *", form="{} --accept-outage", **{"stop 1": f"stop {node.number}"})
        node.follow("sudo systemctl restart millrace")
        eventually(lambda: self.admin.follow("* millrace ready --in-sync *", "^ok", **{"10.0.0.1": node.address}))
