package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
)

// namespaceVariable is set in the environment of the copy of this program that has network and mount namespaces of its
// own. Everything that the copy sets up there disappears when it exits.
const namespaceVariable = "CLUSTER_TEST_IN_NAMESPACE"

func inPrivateNamespace() bool { return os.Getenv(namespaceVariable) != "" }

func privateNamespace() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
}

// namespacesWork reports whether this process has the rights and the programs that namespaceNetwork needs.
func namespacesWork() bool {
	probe := exec.Command("sh", "-ec", "ip link add type bridge; ip link add type veth; nft add table ip probe")
	probe.SysProcAttr = privateNamespace()
	return probe.Run() == nil
}

func rerunInPrivateNamespace(ctx context.Context) error {
	cmd := exec.CommandContext(ctx, "/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), namespaceVariable+"=1")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = os.Stdout, os.Stderr, privateNamespace()
	return cmd.Run()
}

// namespaceNetwork gives each node a network namespace, and joins them with a bridge.
type namespaceNetwork struct{}

func newNamespaceNetwork() (namespaceNetwork, error) {
	script := `mkdir -p /run/netns; mount -t tmpfs tmpfs /run/netns
		ip link set lo up; ip link add name nodes up type bridge; ip address add 10.0.0.254/24 dev nodes`
	for id := 1; id <= nodeCount; id++ {
		script += fmt.Sprintf(`
			ip netns add node%[1]d; ip link add name node%[1]d up master nodes type veth peer name eth0 netns node%[1]d
			ip -n node%[1]d address add 10.0.0.%[1]d/24 dev eth0; ip -n node%[1]d link set eth0 up; ip -n node%[1]d link set lo up`, id)
	}
	return namespaceNetwork{}, shell(script)
}

func (namespaceNetwork) String() string { return "network namespaces" }

func (namespaceNetwork) addresses(node int32) addresses {
	shared, controller := fmt.Sprintf("10.0.0.%d:9092", node), fmt.Sprintf("10.0.0.%d:9093", node)
	return addresses{shared, shared, shared, controller, controller}
}

func (namespaceNetwork) commandPrefix(node int32) string {
	return fmt.Sprintf("ip netns exec node%d ", node)
}

func (namespaceNetwork) setRunning(int32, bool) error { return nil }

func (namespaceNetwork) cut(links []link) error {
	var script strings.Builder
	for id := int32(1); id <= nodeCount; id++ {
		rules := ""
		for _, l := range links {
			if l.to == id {
				rules += fmt.Sprintf("ip saddr 10.0.0.%d drop; ", l.from)
			}
		}
		fmt.Fprintf(&script, "ip netns exec node%d nft 'flush ruleset; table ip cut { chain input { type filter hook input priority 0; %s}; }'\n", id, rules)
	}
	return shell(script.String())
}

func shell(script string) error {
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		return fmt.Errorf("configure the network: %w: %s", err, out)
	}
	return nil
}
