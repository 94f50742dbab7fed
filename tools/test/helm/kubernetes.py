"""Starts Kubernetes inside isolate.sh. All its programs end with the calling process.

The control plane and CoreDNS run beside the caller, which is also the machines' router. The caller is outside Kubernetes: it can
neither resolve the name of a service nor reach its cluster IP.
"""
import json
import secrets
import shutil
import subprocess
import time
from pathlib import Path

WORK = Path.home()
KUBECONFIG = WORK / ".kube/config"
NAMESPACE = "streams"
ROUTER = "10.77.0.254"
ZONES = {"machine1": "zone-a", "machine2": "zone-b", "machine3": "zone-c", "machine4": "zone-a"}
ADDRESSES = {name: f"10.77.0.{name[-1]}" for name in ZONES}
REPOSITORY = "registry.example.org/millrace"
PAUSE_IMAGE = "registry.example.org/pause:1"
RUNTIME_PROGRAMS = Path(shutil.which("containerd")).parent
# The kubelet does not start unless it can write these, so it gets ordinary files in their place.
KUBELET_SYSCTLS = ("vm/overcommit_memory", "vm/panic_on_oom", "kernel/panic", "kernel/panic_on_oops", "kernel/keys/root_maxkeys",
                   "kernel/keys/root_maxbytes")
VOLUMES_PER_MACHINE = 8
TIMEOUT = 400


def run(*command, text=True, **options):
    """Returns a command's standard output, and raises an error with all its output if it fails."""
    done = subprocess.run([str(word) for word in command], capture_output=True, text=text, timeout=TIMEOUT, **options)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(done.args)}: status {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout


def eventually(what, holds):
    """Waits until holds returns true. A command that fails counts as false."""
    deadline, failure = time.monotonic() + TIMEOUT, None
    while time.monotonic() < deadline:
        try:
            if holds():
                return print("ok:", what)
        except RuntimeError as error:
            failure = error
        time.sleep(2)
    raise AssertionError(what) from failure


def kubectl(*args, **options):
    return run("kubectl", *args, **options)


def get(*args):
    return json.loads(kubectl("get", "--output=json", *args))


def create(*objects):
    kubectl("create", "--filename=-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def write(path, content):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(content if isinstance(content, str) else json.dumps(content))
    return path


def spawn(program, *args, enter=(), logs=WORK):
    with (logs / f"{program}.log").open("w") as log:
        subprocess.Popen([*enter, program, *args], stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def start_control_plane():
    key, certificate, token = WORK / "api.key", WORK / "api.pem", secrets.token_hex()
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=kubernetes", "-keyout", key, "-out", certificate,
        "-addext", f"subjectAltName=IP:{ROUTER},IP:10.96.0.1,DNS:kubernetes.default.svc")
    write(KUBECONFIG, {
        "apiVersion": "v1", "kind": "Config", "current-context": "test", "users": [{"name": "test", "user": {"token": token}}],
        "clusters": [{"name": "test", "cluster": {"server": f"https://{ROUTER}:6443", "certificate-authority": str(certificate)}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": NAMESPACE}}]})
    tokens = write(WORK / "tokens.csv", f"{token},admin,admin,system:masters\n")
    spawn("etcd", "--data-dir=/run/etcd")
    spawn("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--advertise-address={ROUTER}", "--authorization-mode=RBAC",
          f"--tls-cert-file={certificate}", f"--tls-private-key-file={key}", f"--token-auth-file={tokens}",
          f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}", "--service-account-issuer=https://kubernetes",
          "--service-cluster-ip-range=10.96.0.0/16", "--kubelet-preferred-address-types=InternalIP")
    eventually("the API server is ready", lambda: kubectl("get", "--raw=/readyz"))
    common = f"--kubeconfig={KUBECONFIG}", "--leader-elect=false", "--secure-port=0"
    spawn("kube-controller-manager", *common, f"--root-ca-file={certificate}", "--flex-volume-plugin-dir=/run/plugins")
    spawn("kube-scheduler", *common)
    spawn("coredns", "-conf", write(WORK / "Corefile", f". {{\n kubernetes cluster.local {{\n kubeconfig {KUBECONFIG} test\n }}\n}}\n"))


def build_images(programs):
    """Builds the Containerfile for each tag's program, and the image that holds a pod's namespaces. Returns their archives."""
    policy = write(WORK / "policy.json", {"default": [{"type": "insecureAcceptAnything"}]})
    context, archives = WORK / "context", []
    shutil.copytree("bin/image-root", context / "bin/image-root", symlinks=True)
    run("cp", "--parents", "LICENSE", "Containerfile", "bin/THIRD-PARTY-NOTICES", context)

    def build(name):
        archives.append(WORK / f"image{len(archives)}.tar")
        run("buildah", "--storage-driver=vfs", "build", "--isolation=chroot", "--format=docker", f"--signature-policy={policy}",
            f"--tag=docker-archive:{archives[-1]}:{name}", context)

    for tag, program in programs.items():
        shutil.copy(program, context / "bin/millrace")
        build(f"{REPOSITORY}:{tag}")
    shutil.copy(RUNTIME_PROGRAMS.parent / "usr/bin/catatonit", context)
    write(context / "Containerfile", 'FROM scratch\nCOPY catatonit /\nENTRYPOINT ["/catatonit", "-P"]\n')
    build(PAUSE_IMAGE)
    return archives


def start_machine(name, images):
    home, pods = WORK / name, f"10.78.{name[-1]}.0/24"
    home.mkdir()
    # The shell stays the first process, and reaps the orphans.
    holder = subprocess.Popen(["tools/test/helm/isolate.sh", home, "bash", "-c", "echo; sleep infinity; exit"], stdout=subprocess.PIPE)
    holder.stdout.readline()
    first = child_of(child_of(holder.pid))
    # nsenter changes the namespaces, but not the cgroups.
    join = 'for f in /sys/fs/cgroup/*/cgroup.procs; do [[ $f == */kubepods/* ]] || echo $$ >$f; done; exec "$@"'
    enter = ["nsenter", "--all", f"--target={first}", "bash", "-c", join, "-"]
    run("ip", "link", "add", name, "master", "machines", "up", "type", "veth", "peer", "eth0", "netns", first)
    run("ip", "route", "add", pods, "via", ADDRESSES[name])
    run(*enter, "tee", "/proc/sys/net/ipv4/ip_forward", input="1")
    run(*enter, "ip", "-batch", "-", input=f"link set eth0 up\naddress add {ADDRESSES[name]}/24 dev eth0\nroute add default via {ROUTER}\n")

    write(home / "cni/pods.conflist", {"cniVersion": "1.0.0", "name": "pods", "plugins": [
        {"type": "ptp", "ipam": {"type": "host-local", "subnet": pods, "routes": [{"dst": "0.0.0.0/0"}]}}]})
    spawn("containerd", "--config", write(home / "containerd.toml", f"""version = 2
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "{PAUSE_IMAGE}"
        restrict_oom_score_adj = true
        disable_apparmor = true
        cni = {{bin_dir = "{RUNTIME_PROGRAMS}", conf_dir = "{home}/cni"}}
        """), enter=enter, logs=home)
    eventually(f"{name} has the images", lambda: [run(*enter, "ctr", "--namespace=k8s.io", "images", "import", i) for i in images])
    for sysctl in KUBELET_SYSCTLS:
        run(*enter, "mount", "--bind", write(home / "sysctl" / sysctl, "0"), f"/proc/sys/{sysctl}")
    config = write(home / "kubelet.json", {
        "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}}, "authorization": {"mode": "AlwaysAllow"},
        "clusterDNS": [ROUTER], "clusterDomain": "cluster.local", "resolvConf": "", "volumePluginDir": "/run/plugins",
        "failSwapOn": False, "makeIPTablesUtilChains": False, "oomScoreAdj": 0, "syncFrequency": "10s",
        "evictionHard": {"memory.available": "100Mi"}, "imageGCHighThresholdPercent": 100,
    })
    spawn("kubelet", f"--config={config}", f"--kubeconfig={KUBECONFIG}", f"--node-ip={ADDRESSES[name]}",
          f"--node-labels=topology.kubernetes.io/zone={ZONES[name]}", enter=enter, logs=home)
    spawn("kube-proxy", f"--kubeconfig={KUBECONFIG}", "--proxy-mode=nftables", "--conntrack-max-per-core=0", "--oom-score-adj=0",
          "--cluster-cidr=10.78.0.0/16", enter=enter, logs=home)
    create(*(local_volume(name, home / f"volume{n}") for n in range(VOLUMES_PER_MACHINE)))


def child_of(pid):
    return Path(f"/proc/{pid}/task/{pid}/children").read_text().split()[-1]


def local_volume(machine, path):
    (path / "lost+found").mkdir(0o700, parents=True)
    on_machine = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [machine]}]}
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": f"{machine}-{path.name}"}, "spec": {
        "capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": "local", "local": {"path": str(path)},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [on_machine]}}}}


def start(programs):
    """Starts a cluster whose machines have an image for each tag of programs."""
    run("ip", "link", "add", "machines", "address", "02:00:00:00:00:01", "up", "type", "bridge")
    run("ip", "address", "add", f"{ROUTER}/24", "dev", "machines")
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    run("mount", "--bind", write(WORK / "hosts", "127.0.0.1 localhost\n"), "/etc/hosts")
    images = build_images(programs)
    start_control_plane()
    for name in ZONES:
        start_machine(name, images)
    create({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
            "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
            "volumeBindingMode": "WaitForFirstConsumer"},
           {"apiVersion": "v1", "kind": "Namespace",
            "metadata": {"name": NAMESPACE, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
    eventually("the machines are ready", lambda: kubectl("get", "nodes").count(" Ready ") == len(ZONES))
