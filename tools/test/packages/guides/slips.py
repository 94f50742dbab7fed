"""The usual mistakes of an installation. Each is made on node 3, whose log must name the cause."""
from machine import CONFIG, HOME, eventually

STATE = "/var/lib/millrace"
OVERRIDES = "/etc/systemd/system/millrace.service.d"


def config(line):
    return f"sed -i '/^{line.split('=')[0]}=/d' {CONFIG}; echo {line} >>{CONFIG}\n"


def first_log_dir(path):
    """Sets the log dir as for the node's first start. A node that has run would refuse any new path, because its data is elsewhere."""
    return f"rm -f {STATE}-node/*\n" + config(f"log.dirs={path}")


def unit(line):
    return f"printf '[Service]\\n{line}\\n' >>{OVERRIDES}/slip.conf\n"


def directory(path):
    return f"install -d -o millrace -g millrace {path}\n"


def occupy(port):
    return f"systemd-run --collect --unit background systemd-socket-activate --accept --listen 10.0.0.3:{port} true\n"


# What is wrong, the commands that make it so, and what the log must say.
SLIPS = [
    ("a misspelled log dir", config("log.dirs=dta"), "this machine has run node 3.*correct log.dirs"),
    ("no ReadWritePaths=", directory("/srv/log") + first_log_dir("/srv/log"), "/srv/log.*ReadWritePaths="),
    ("no ReadWritePaths= for a second log dir", directory("/srv/log") + config("log.dirs=data,/srv/log"), "/srv/log.*ReadWritePaths="),
    ("no ReadWritePaths= for a link", directory("/srv/log") + f"ln -s /srv/log {STATE}/link\n" + first_log_dir("link"),
     "ReadWritePaths="),
    ("no ReadWritePaths= for the audit log", directory("/srv/log") + config("audit.log.file=/srv/log/audit"), "/srv/log.*ReadWritePaths="),
    ("a log dir of root", "mkdir /srv/log\n" + unit("ReadWritePaths=/srv/log") + first_log_dir("/srv/log"), "/srv/log.*chown"),
    ("data that root has copied", f"chown -R root: {STATE}/data", "data.*chown"),
    ("a partition that root has copied", f"chown -R root: {STATE}/data/kept-0", "kept-0.*chown"),
    ("a key of root", f"chown root: {STATE}/node.pem", "node.pem.*chown"),
    ("a config of root", f"chown root: {CONFIG}", "millrace.properties.*chown"),
    ("the key beside the config", f"mv {STATE}/node.pem /etc/millrace", f"node.pem.*{STATE}"),
    ("a key in /root", f"cp -p {STATE}/node.pem /root\n" + config("ssl.keystore.location=/root/node.pem"), "ProtectHome="),
    ("a key in /tmp", f"cp -p {STATE}/node.pem /tmp\n" + config("ssl.keystore.location=/tmp/node.pem"), "PrivateTmp="),
    ("a log dir in /home", directory("/home/log") + first_log_dir("/home/log"), "ProtectHome="),
    ("the same with ReadWritePaths=", directory("/home/log") + unit("ReadWritePaths=/home/log") + first_log_dir("/home/log"),
     "ProtectHome="),
    ("a second log dir in /var/tmp", config("log.dirs=data,/var/tmp/log"), "PrivateTmp="),
    ("a store in /tmp", config("remote.storage.url=file:///tmp/store"), "PrivateTmp="),
    ("an unmounted disk", "mkdir /srv/log\n" + unit("ReadWritePaths=/srv/log") + first_log_dir("/srv/log/data"), "/srv/log.*mounted"),
    ("an unmounted disk that systemd notices", unit("ReadWritePaths=/srv/log/data"), "/srv/log/data: No such file"),
    ("an unmounted first disk", f"umount {STATE}", f"{STATE}.*mount the disk"),
    ("the clients' port in use", occupy(9092), "9092.*address already in use"),
    ("the controller's port in use", occupy(9093), "9093.*address already in use"),
    ("the HTTP port in use", occupy(9644), "9644.*address already in use"),
    ("a clients' port below 1024", f"sed -i s/:9092/:992/ {CONFIG}", "992.*CAP_NET_BIND_SERVICE"),
    ("an HTTP port below 1024", config("http.listen=10.0.0.3:443"), "443.*CAP_NET_BIND_SERVICE"),
    ("the guide's HTTP address", config("http.listen=10.0.0.1:9644"), "10.0.0.1.*not an address of this machine"),
    ("another node's certificate", f"cp {HOME}/secure/node2/node.pem {STATE}", "certificate does not name.*10.0.0.3"),
    ("another node's config", f"cp {HOME}/secure/node2/server.properties {CONFIG}", r"^millrace: .*node\.id"),
    ("another node's files at the first start",
     f"cd {HOME}/secure/node2; cp node.pem {STATE}; cp server.properties {CONFIG}\n" + first_log_dir("new"),
     "node 2 is already running"),
    ("files of a second security init", f"cp {HOME}/other/node3/*.pem {STATE}", "signed by unknown authority"),
    ("a low LimitNOFILE=", unit("LimitNOFILE=256"), "open file limit of 256 is low"),
    ("a LimitNOFILE= too low to start", unit("LimitNOFILE=20"), "LimitNOFILE"),
    ("a log dir in /tmp", first_log_dir("/tmp/kafka-logs"), "PrivateTmp="),
]


def prepare(c):
    node = c.nodes[2]
    c.admin.run("millrace topic create kept; seq 100 | millrace produce kept")
    node.receive(c.admin.path("secure"))
    node.run("millrace security init --dir other 10.0.0.1 10.0.0.2 10.0.0.3")
    node.root(f"systemctl stop millrace; tar -cPf correct.tar {CONFIG} {STATE}/*.pem {STATE}-node")


def make(node, commands):
    node.forget_log()
    node.root(unit("Restart=no") + commands + "\nsystemctl daemon-reload; systemctl start --no-block millrace")


def undo(node):
    node.root(f"""
        systemctl stop millrace 'background*'
        systemctl reset-failed
        mountpoint {STATE} || mount {STATE}
        rm -rf /srv/log /home/log {STATE}/link {STATE}/new {STATE}/dta /etc/millrace/node.pem {OVERRIDES}/slip.conf
        tar -xPf correct.tar
        chown -R millrace: {STATE}""")


def every_slip(c):
    node = c.nodes[2]
    for name, commands, cause in SLIPS:
        make(node, commands)
        node.logs(cause)
        undo(node)
        print(f"ok: the log explains {name}")
    node.root("systemctl daemon-reload; systemctl start millrace")
    c.await_health()
    c.admin.run("millrace verify --cluster; millrace consume kept | wc -l", "^100$")


def status_and_advice(c):
    """The cluster's status names the cause too, and the advice for a low port works."""
    node = c.nodes[2]
    make(node, directory("/srv/log") + config("log.dirs=data,/srv/log") + config("http.listen=10.0.0.3:443")
         + unit("AmbientCapabilities=CAP_NET_BIND_SERVICE") + unit("CapabilityBoundingSet=CAP_NET_BIND_SERVICE"))
    node.logs("https://10.0.0.3:443")
    eventually(lambda: c.admin.run("millrace cluster status", "/srv/log is offline.*ReadWritePaths=", status=(1,)))
    undo(node)


def read_only_store(c):
    for node in c.nodes:
        node.root(directory("/mnt/store") + config("remote.storage.url=file:///mnt/store") + "systemctl restart --no-block millrace")
    eventually(lambda: c.admin.run("millrace doctor --cluster", "/mnt/store.*ReadWritePaths=", status=(1,)))


STEPS = prepare, status_and_advice, every_slip, read_only_store
