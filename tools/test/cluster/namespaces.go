package cluster

import (
	"fmt"
	"os/exec"
	"strings"
	"syscall"
)

// privateNamespaces gives a process network and mount namespaces of its own. Its addresses and mounts then cannot clash
// with those of another schedule, and they disappear when it exits.
const privateNamespaces = syscall.CLONE_NEWNET | syscall.CLONE_NEWNS

// worksInPrivateNamespaces reports whether this process has the rights and the programs that a script needs.
func worksInPrivateNamespaces(script string) bool {
	probe := exec.Command("sh", "-ec", script)
	probe.SysProcAttr = &syscall.SysProcAttr{Unshareflags: privateNamespaces}
	return probe.Run() == nil
}

func namespacesWork() bool {
	return worksInPrivateNamespaces("ip link add type bridge; ip link add type veth; nsenter --version; " +
		"nft 'table ip probe { chain input { meta l4proto tcp reject with tcp reset; }; }'")
}

// namespaceNetwork gives each node a network namespace, and joins them with a bridge. It must be created in private
// namespaces.
type namespaceNetwork struct{ nodes []int32 }

func newNamespaceNetwork(nodes []int32) (namespaceNetwork, error) {
	script := `mkdir -p /run/netns; mount -t tmpfs tmpfs /run/netns
		ip link set lo up; ip link add name nodes up type bridge; ip address add 10.0.0.254/24 dev nodes`
	for _, id := range nodes {
		script += fmt.Sprintf(`
			ip netns add node%[1]d; ip link add name node%[1]d up master nodes type veth peer name eth0 netns node%[1]d
			ip -n node%[1]d address add 10.0.0.%[1]d/24 dev eth0; ip -n node%[1]d link set eth0 up; ip -n node%[1]d link set lo up`, id)
	}
	return namespaceNetwork{nodes}, shell(script)
}

func (namespaceNetwork) addresses(node int32) addresses {
	shared, controller := fmt.Sprintf("10.0.0.%d:9092", node), fmt.Sprintf("10.0.0.%d:9093", node)
	return addresses{shared, shared, shared, controller, controller}
}

func (namespaceNetwork) testerHost() string { return "10.0.0.254" }

// commandPrefix does not use `ip netns exec`, whose copy of the mounts would keep every node's disk mounted.
func (namespaceNetwork) commandPrefix(node int32) []string {
	return []string{"nsenter", fmt.Sprint("--net=/run/netns/node", node)}
}

func (namespaceNetwork) setRunning(int32, bool) error { return nil }

func (n namespaceNetwork) setCuts(cuts []cut) error {
	var script strings.Builder
	for _, id := range n.nodes {
		rules := ""
		for _, c := range cuts {
			if c.to == id {
				rules += nftRule(c)
			}
		}
		fmt.Fprintf(&script, "%s nft 'flush ruleset; table ip cut { chain input { type filter hook input priority 0; %s}; }'\n",
			strings.Join(n.commandPrefix(id), " "), rules)
	}
	return shell(script.String())
}

// nftRule returns the rule for the node at the receiving end of a cut.
func nftRule(c cut) string {
	traffic, action := "meta l4proto tcp", "drop"
	if c.onlyDialed {
		traffic = "tcp dport 9092-9094"
	}
	if c.reject {
		// A reset must pass, or the rule of the opposite direction would turn the rejection into a drop.
		action = "tcp flags & rst == 0 reject with tcp reset"
	}
	return fmt.Sprintf("ip saddr 10.0.0.%d %s %s; ", c.from, traffic, action)
}

func shell(script string) error {
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		return fmt.Errorf("run %q: %w: %s", script, err, out)
	}
	return nil
}
