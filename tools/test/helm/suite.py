"""The scenarios of the suite helm, which follow docs/kubernetes.md. run.sh starts this in new namespaces."""
import base64
import contextlib
import http.client
import io
import json
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tarfile
import threading
import urllib.request
from pathlib import Path

import kubernetes
from kubernetes import ADDRESSES, NAMESPACE, REPOSITORY, TIMEOUT, WORK, ZONES, create, eventually, get, kubectl, run, write

CHART = "tools/release/helm/millrace"
VERSION = run("tools/release/packages/version.sh").strip()
DOMAIN = f"{NAMESPACE}.svc.cluster.local"
PODS = "--selector=app.kubernetes.io/name=millrace"
# CoreDNS has no cache here, and learns a new address within seconds.
VALUES = {"image": {"repository": REPOSITORY}, "dnsCacheSeconds": 5,
          "resources": {"requests": {"memory": "1Gi"}, "limits": {"memory": "1Gi"}}}
ANONYMOUS = {"type": "NodePort", "allowAnonymous": True}
MONITORING = {"podMonitor": True, "alerts": True, "dashboard": True, "labels": {"release": "prometheus"}}
MAX_RECORDS = 2_000_000


def check(what, holds):
    if not holds:
        raise AssertionError(what)
    print("ok:", what)


def error_of(action):
    try:
        action()
    except RuntimeError as failure:
        return str(failure)
    return ""


def helm(*args, chart=CHART, **values):
    return run("helm", *args, "millrace", chart, "--values=-", input=json.dumps(values))


def upgrade(**values):
    helm("upgrade", "--reset-then-reuse-values", **values)


def inside(*args, **options):
    return kubectl("exec", "millrace-0", "--", "millrace", *args, **options)


def pods():
    return get("pods", PODS)["items"]


def pod_ids():
    return {pod["metadata"]["uid"] for pod in pods()}


def container(index):
    return get(f"pod/millrace-{index}")["status"].get("containerStatuses", [{}])[0]


def events(index):
    return kubectl("get", "events", "--field-selector=involvedObject.uid=" + get(f"pod/millrace-{index}")["metadata"]["uid"])


def await_rollout():
    kubectl("rollout", "status", "statefulset/millrace")


def await_healthy():
    await_rollout()
    eventually("the cluster is healthy", lambda: inside("cluster", "status"))


def fetch(pod, path, authority, server_name):
    """Returns the status and the body from a pod's HTTPS port, whose certificate it verifies."""
    connection = http.client.HTTPConnection(pod["status"]["podIP"], 9644)
    plain_socket = socket.create_connection((connection.host, connection.port), TIMEOUT)
    with ssl.create_default_context(cadata=authority).wrap_socket(plain_socket, server_hostname=server_name) as connection.sock:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()


def status_page(url):
    """Returns what a browser shows, whatever the status and the certificate are."""
    request = urllib.request.Request(url, headers={"Accept": "text/html"})
    try:
        return urllib.request.urlopen(request, timeout=TIMEOUT, context=ssl._create_unverified_context()).read().decode()
    except urllib.error.HTTPError as refusal:
        return refusal.read().decode()


class Load:
    """Produces consecutive numbers from outside Kubernetes. Their keys spread them over all nodes."""

    def __init__(self, flags=(f"--brokers={ADDRESSES['machine1']}:30010",)):
        self.sent, self.stopped, self.flags = 0, threading.Event(), flags
        eventually("kube-proxy forwards the outside ports", lambda: run("millrace", "cluster", "status", *flags))
        run("millrace", "topic", "create", "events", "--partitions=6", *flags)
        command = ["millrace", "produce", "events", "--key-separator=:", "--timeout=120s", *flags]
        self.producer = subprocess.Popen(command, stdin=subprocess.PIPE, text=True)
        self.feeder = threading.Thread(target=self.feed, daemon=True)
        self.feeder.start()

    def feed(self):
        while self.sent < MAX_RECORDS and not self.stopped.wait(0.2):
            self.producer.stdin.write("".join(f"{n}:{n}\n" for n in range(self.sent, self.sent + 100)))
            self.producer.stdin.flush()
            self.sent += 100

    def stop(self):
        self.stopped.set()
        self.feeder.join()
        self.producer.communicate(timeout=TIMEOUT)
        check(f"the producer has written {self.sent} records without an error", self.producer.returncode == 0)

    def verify(self):
        records = run("millrace", "consume", "events", *self.flags).split()
        check("each record is there once", sorted(map(int, records)) == list(range(self.sent)))


def install(**values):
    """Installs the old image, at first with room for only one pod."""
    others = list(ZONES)[1:]
    kubectl("cordon", *others)
    helm("install", **VALUES | values | {"image": {"repository": REPOSITORY, "tag": "old"}})
    eventually("a pod without peers says why it waits", lambda: any("waiting to found or join" in events(n) for n in range(3)))
    address = next(pod["status"]["podIP"] for pod in pods() if "podIP" in pod["status"])
    if "security" in values:
        check("its status page names no address", "millrace-" not in status_page(f"https://{address}:9644/"))
    else:
        check("so does its status page", "waiting to found" in status_page(f"http://{address}:9644/"))
    kubectl("uncordon", *others)
    await_rollout()
    check("the pods are in three zones", len({ZONES[pod["spec"]["nodeName"]] for pod in pods()}) == 3)


def upgrade_image():
    old = pod_ids()
    upgrade(image={"tag": VERSION})
    await_healthy()
    check("a new tag has replaced every pod", not old & pod_ids())
    check("no container has failed", all(container(n)["restartCount"] == 0 for n in range(3)))
    inside("cluster", "upgrade", "--yes")


def racks():
    return [node.get("rack") for node in json.loads(inside("cluster", "status", "--json"))["brokers"]]


def use_tools():
    check("each node's rack is its machine's zone", racks() == [ZONES[pod["spec"]["nodeName"]] for pod in pods()])
    check("ready works in a pod", "ok" in inside("ready"))
    check("so does top", "events" in inside("top"))
    check("doctor checks the volume", "/var/lib/millrace/data" in inside("doctor"))
    inside("profile")
    archive = inside("profile", "--bundle", "--duration=1s", "-o", "-", text=False)
    check("a profile leaves the pod", any("cpu" in name for name in tarfile.open(fileobj=io.BytesIO(archive)).getnames()))


def lose_volume(load):
    # The throttle keeps the empty node from catching up. It lets the first frame pass, so the topic must be larger than that.
    inside("topic", "create", "large", "--partitions=1")
    run("millrace", "produce", "large", *load.flags, input=base64.encodebytes(os.urandom(8 << 20)).decode())
    inside("config", "set", "leader.replication.throttled.rate=1")
    inside("topic", "alter", "large", "--set", "leader.replication.throttled.replicas=*")
    kubectl("delete", "pvc/data-millrace-0", "pod/millrace-0")
    eventually("a pod with a new volume is not ready while it copies", lambda: "not in sync" in events(0) and not container(0)["ready"])
    eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "millrace-1"}})
    refusal = error_of(lambda: kubectl("create", f"--raw=/api/v1/namespaces/{NAMESPACE}/pods/millrace-1/eviction", "-f-", input=eviction))
    check("meanwhile no other pod can be evicted", "disruption budget" in refusal)
    inside("config", "set", "leader.replication.throttled.rate=1000000000")
    await_healthy()


def scale(load):
    old = pod_ids()
    upgrade(replicas=4)
    await_healthy()
    inside("cluster", "balance")
    volume = get("pv", get("pvc/data-millrace-3")["spec"]["volumeName"])["spec"]["local"]["path"]
    check("a balance gives a fourth node replicas", any(Path(volume).glob("data/events-*")))
    check("its port leads to it from outside", "events" in run("millrace", "topic", "list", *(
        flag.replace(":30010", ":30014").replace(ADDRESSES["machine1"], pods()[3]["status"]["hostIP"]) for flag in load.flags)))
    for values, reason in [
        ({"replicas": 3}, "remove the nodes [3]"),
        ({"replicas": 3, "drainedDownTo": 4}, "remove the nodes [3]"),
        ({"replicas": 1, "drainedDownTo": 1}, "at least voters"),
    ]:
        check(f"{values} is refused", reason in error_of(lambda: upgrade(**values)))

    inside("cluster", "drain", "3", "--yes")
    eventually("the drained pod is restarted, and joins again", lambda: container(3)["restartCount"] > 0 and container(3)["ready"])
    upgrade(replicas=3, drainedDownTo=3)
    check("an old drain does not cover new nodes", "drainedDownTo=0" in error_of(lambda: upgrade(replicas=5)))
    kubectl("wait", "--for=delete", "pod/millrace-3", f"--timeout={TIMEOUT}s")
    inside("cluster", "drain", "3", "--yes")
    kubectl("delete", "pvc/data-millrace-3")
    await_healthy()
    check("scaling has restarted no other pod", pod_ids() == old)


def kill_pods():
    """Stops the nodes first, so that they cannot shut down cleanly. /proc has only the suite's processes."""
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if path.read_bytes().startswith(b"/usr/bin/millrace\0serve"):
                os.kill(int(path.parent.name), signal.SIGSTOP)
    kubectl("delete", "pods", PODS, "--grace-period=1")


def operate(load):
    upgrade_image()
    use_tools()
    lose_volume(load)
    scale(load)
    load.stop()
    load.verify()


def templates():
    run("tools/release/helm/package.sh", "1.2.3", WORK)
    packaged = WORK / "millrace-1.2.3.tgz"
    check("helm lint passes", "0 chart(s) failed" in run("helm", "lint", "--strict", CHART, packaged))
    check("the source's image has the repository's version", f'"millrace:{VERSION}"' in helm("template"))
    everything = {
        "replicas": 6, "voters": 5, "security": {"secret": "keys"}, "antiAffinity": "preferred", "storage": {"className": "fast"},
        "image": {"pullSecrets": [{"name": "registry"}]}, "monitoring": MONITORING, "env": [{"name": "A", "value": "1"}],
        "config": {"log.retention.ms": 604800000, "auto.create.topics.enable": False, "config.providers": "env",
                   "schema.registry.listener": ":8081"},
        "external": {"type": "LoadBalancer", "domain": "a.org", "annotations": {"a": "1"}, "loadBalancerSourceRanges": ["10.0.0.0/8"]},
        "volumes": [{"name": "v", "emptyDir": {}}], "volumeMounts": [{"name": "v", "mountPath": "/v"}],
        "podAnnotations": {"a": "1"}, "podLabels": {"b": "2"}, "nodeSelector": {"c": "3"}, "tolerations": [{"operator": "Exists"}],
    }
    manifest = helm("template", "--kube-version=1.35.0", chart=packaged, **everything)
    check("the API server accepts the objects of all values", kubectl("create", "--dry-run=server", "--filename=-", input=manifest))
    for text in ("log.retention.ms=604800000\n", "auto.create.topics.enable=false\n", "config.providers=env,file\n", '"millrace:1.2.3"',
                 "alert: MillraceNodeDown", "port: 8081", "labels['topology.kubernetes.io/zone']"):
        check(f"the package renders {text.strip()}", text in manifest)
    check("Kubernetes 1.35 needs no ClusterRole", "ClusterRole" not in manifest)
    for values, reason in [
        ({"replica": 3}, "replica"),
        ({"replicas": 2}, "at least voters"),
        ({"resources": {"limits": {"memory": None}}}, "memory"),
        ({"config": {"listeners": "PLAINTEXT://:1"}}, "sets listeners itself"),
        ({"external": {"type": "NodePort"}}, "external.allowAnonymous"),
        ({"external": ANONYMOUS | {"type": "LoadBalancer"}}, "needs external.domain"),
        ({"external": ANONYMOUS | {"loadBalancerSourceRanges": ["10.0.0.0/8"]}}, "does not restrict"),
    ]:
        check(f"{values} is refused", reason in error_of(lambda: helm("template", **values)).partition("Error")[2])


def plain():
    install(external=ANONYMOUS)
    load = Load()
    operate(load)

    machine = pods()[0]["spec"]["nodeName"]
    kubectl("cordon", machine)
    kill_pods()
    eventually("after a full outage, two of three pods get ready without the third", lambda: all(container(n).get("ready") for n in (1, 2)))
    kubectl("uncordon", machine)
    await_healthy()
    load.verify()


def create_secret():
    """Returns the directory of the keys, and the domain for clients outside Kubernetes."""
    keys, domain = WORK / "secure", "kafka.example.org"
    shutil.rmtree(keys, ignore_errors=True)
    run("millrace", "security", "init", f"millrace.{DOMAIN}", f"--alias=*.millrace-nodes.{DOMAIN}", f"--alias=*.{domain}", "--dir", keys)
    kubectl("create", "secret", "generic", "millrace", "--from-file", keys / "node1")
    with (WORK / "hosts").open("a") as hosts:
        print(ADDRESSES["machine1"], f"millrace.{domain}", *(f"millrace-{n}.{domain}" for n in range(4)), file=hosts)
    return keys, domain


def secure_later(load):
    """Secures the running release, which must leave no way back."""
    keys, domain = create_secret()
    values = {"security": {"secret": "millrace"}, "external": {"type": "NodePort", "domain": domain}}
    check("an upgrade cannot turn on security", "helm uninstall" in error_of(lambda: upgrade(**values)))
    run("helm", "uninstall", "millrace", "--cascade=foreground", "--wait")
    helm("install", **VALUES | values)
    await_healthy()
    check("no revision without security is left", "has no" in error_of(lambda: run("helm", "rollback", "millrace")))
    load.flags = [f"--brokers=millrace.{domain}:30010", f"--profile={keys}/admin.properties"]
    eventually("the user admin can log in", lambda: run("millrace", "cluster", "status", *load.flags))
    load.verify()


def secured():
    keys, domain = create_secret()
    install(security={"secret": "millrace"}, external={"type": "NodePort", "domain": domain}, monitoring=MONITORING)
    check("an upgrade that forgets the values keeps security on", "turn off TLS" in error_of(lambda: helm("upgrade", **VALUES)))
    brokers = f"--brokers=millrace.{domain}:30010"
    operate(Load([brokers, f"--profile={keys}/admin.properties"]))

    refusal = error_of(lambda: run("millrace", "topic", "list", "--timeout=10s", brokers, "--tls-ca", keys / "ca.pem"))
    check("a client without a login is refused", "login" in refusal)
    check("the API asks for a login", fetch(pods()[0], "/v1/topics", (keys / "ca.pem").read_text(), f"millrace.{DOMAIN}")[0] == 401)
    run_application()
    scrape()

    run("millrace", "security", "renew", keys / "node1/node.pem", "--dir", keys)
    secret = kubectl("create", "secret", "generic", "millrace", "--from-file", keys / "node1", "--dry-run=client", "-o", "yaml")
    kubectl("replace", "--filename=-", input=secret)
    eventually("a node loads a renewed Secret", lambda: "reloaded TLS certificates" in kubectl("logs", "millrace-0"))


def run_application():
    """Runs the guide's commands for an application's Secret, and a pod that has only that Secret."""
    inside("topic", "create", "orders")
    kubectl("exec", "--stdin", "millrace-0", "--", "millrace", "produce", "orders", input="hello\n")
    commands = re.search(r"(?s)## Give an application.*?```sh\n(.*?)```", Path("docs/kubernetes.md").read_text())[1]
    run("bash", "-ec", commands, cwd=WORK)
    node = pods()[0]["spec"]
    create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "billing"}, "spec": {
        "restartPolicy": "Never", "securityContext": node["securityContext"],
        "volumes": [{"name": "login", "secret": {"secretName": "billing"}}],
        "containers": [{"name": "billing", "image": f"{REPOSITORY}:{VERSION}", "securityContext": node["containers"][0]["securityContext"],
                        "args": ["consume", "orders", "--group=billing", "--profile=/login/billing.properties"],
                        "volumeMounts": [{"name": "login", "mountPath": "/login"}]}]}})
    eventually("an application reads with its Secret", lambda: "hello" in kubectl("logs", "billing"))


def scrape():
    """Makes the requests that the PodMonitor describes."""
    monitor = get("podmonitor/millrace")["spec"]
    targets = get("pods", "--selector", ",".join(map("=".join, monitor["selector"]["matchLabels"].items())))["items"]
    for endpoint in monitor["podMetricsEndpoints"]:
        tls = endpoint["tlsConfig"]
        authority = base64.b64decode(get("secret", tls["ca"]["secret"]["name"])["data"][tls["ca"]["secret"]["key"]]).decode()
        pages = [fetch(pod, endpoint["path"], authority, tls["serverName"])[1] for pod in targets]
        check("the PodMonitor leads to the metrics of three nodes", sum("\nmillrace_" in page for page in pages) == 3)
    check("the alerts are installed", get("prometheusrule/millrace")["spec"]["groups"])
    check("so is the dashboard", json.loads(get("configmaps", "-l", "grafana_dashboard=1")["items"][0]["data"]["millrace.json"])["panels"])


def grow():
    helm("install", **VALUES, replicas=1, external=ANONYMOUS, rackFromZone=False)
    await_healthy()
    load = Load()
    upgrade(replicas=3, config={"log.retention.ms": 604800001})
    await_rollout()
    check("a new config is in effect", "604800001" in inside("config", "get", "log.retention.ms", "--json"))
    inside("cluster", "voter", "add", "1", "2")
    inside("topic", "alter", "--all", "--replicas", "3")
    await_healthy()
    kubectl("drain", pods()[0]["spec"]["nodeName"])
    load.stop()
    load.verify()
    kubectl("uncordon", *ZONES)
    await_healthy()

    run("helm", "rollback", "millrace", "1")
    eventually("a rollback stops two nodes without a drain", lambda: len(pods()) == 1)
    run("helm", "rollback", "millrace", "2")
    await_healthy()
    load.verify()
    secure_later(load)


def monitoring_kind(kind):
    """Defines a kind of the Prometheus Operator, without its schema."""
    plural, group = kind.lower() + "s", "monitoring.coreos.com"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": f"{plural}.{group}"},
            "spec": {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                     "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}]}}


def uninstall():
    run("helm", "uninstall", "millrace", "--ignore-not-found")
    kubectl("delete", "pods,pvc,secrets", "--all", "--grace-period=1")


def main():
    scenarios = {s.__name__: s for s in (templates, plain, secured, grow)}
    chosen = [scenarios[name] for name in sys.argv[1:] or scenarios]
    kubernetes.start({"old": os.environ["OLD_BIN"] or "bin/millrace", VERSION: "bin/millrace"})
    create(monitoring_kind("PodMonitor"), monitoring_kind("PrometheusRule"))
    for scenario in chosen:
        print("==", scenario.__name__)
        try:
            scenario()
        finally:
            write(WORK / "pods.log", kubectl("describe", "pods"))
        uninstall()


if __name__ == "__main__":
    main()
