package status

import (
	"os"

	"millrace/broker/base/process"
)

// Identity tells `millrace profile` which process it has reached. A node serves it at /debug/node.
type Identity struct {
	ClusterID string   `json:"cluster_id"`
	NodeID    int32    `json:"node_id"`
	Version   string   `json:"version"`
	Engine    string   `json:"engine"`
	LogDirs   []string `json:"log_dirs"` // absolute
	PID       int      `json:"pid"`
	// PIDNamespace is equal for two processes only if PID means the same to both.
	PIDNamespace string `json:"pid_namespace"`
}

// PIDNamespace identifies this machine since its boot, and the PID namespace of this process. It is empty without /proc.
func PIDNamespace() string {
	boot := process.ReadFile("/proc/sys/kernel/random/boot_id")
	namespace, err := os.Readlink("/proc/self/ns/pid")
	if boot == "" || err != nil {
		return ""
	}
	return boot + "/" + namespace
}
