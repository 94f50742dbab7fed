package membership

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"millrace/broker/base/config"
	"millrace/broker/cluster"
	"millrace/broker/node/logdirs"
)

// memberRecord is a copy of membersFile in the state dir. It outlasts the log dirs, so a node whose log dirs were
// emptied, are not mounted or were restored knows that it is a member even if no other node reaches it. It exists only
// while the node is one of several. The zero value keeps nothing.
type memberRecord struct {
	files nodeFiles
	name  string
}

// newMemberRecord names the record after the log dirs and the port, which tell the nodes of one machine apart.
func newMemberRecord(o Options) memberRecord {
	cfg := o.Config
	port := interBrokerPort(cfg)
	// With any other list of voters, a node cannot found a cluster by itself.
	canRunAlone := len(cfg.Cluster.Voters) == 0 || cfg.Cluster.ListsOnly(cfg.NodeID)
	if o.StateDir == "" || port == 0 || !canRunAlone {
		return memberRecord{}
	}
	var dirs []string
	for _, dir := range cfg.LogDirs {
		path, _ := filepath.Abs(dir) // opening the log dirs reports the error
		dirs = append(dirs, path)
	}
	slices.Sort(dirs)
	sum := sha256.Sum256([]byte(strings.Join(dirs, "\x00")))
	files := nodeFiles{logdirs.Files{Dirs: []string{o.StateDir}}}
	return memberRecord{files, fmt.Sprintf("member-%d-%x.properties", port, sum[:6])}
}

// interBrokerPort returns the configured port of the inter-broker listener. It is 0 if the system chooses the port, and -1
// if the node has no such listener.
func interBrokerPort(cfg *config.Broker) int32 {
	if l := cfg.InterBroker(); l != nil {
		return l.Port
	}
	return -1
}

func (r memberRecord) isKept() bool { return r.name != "" }

func (r memberRecord) path() string { return filepath.Join(r.files.Dirs[0], r.name) }

func (r memberRecord) read() (a admission, found bool, err error) { return r.files.read(r.name) }

// store replaces the record, or removes it if there are no other members.
func (r memberRecord) store(a admission) error {
	if !r.isKept() {
		return nil
	}
	return r.files.storeMembers(r.name, a)
}

// refusal returns the error for a node that is the member a by the record, but not by its log dirs.
func (r memberRecord) refusal(a admission, finding string) error {
	return fmt.Errorf("this machine has run node %d of the cluster %s with these log dirs, but %s; if a disk is not mounted, mount it; "+
		"to join that cluster again, start the node with empty log dirs and --join %s --set node.id=%[1]d; to run a separate cluster at "+
		"this address instead, remove %[5]s", a.nodeID, a.clusterID, finding, a.members[0], r.path())
}

// recallMembership is for a node that is about to found a cluster in empty log dirs. If the record shows that the node
// is a member of one, it returns that membership, or an error unless another member confirms it.
func (n *Node) recallMembership(ctx context.Context) (a admission, found bool, err error) {
	a, found, err = n.record.read()
	if !found {
		return a, false, err
	}
	ctx, cancel := context.WithTimeout(ctx, describeTimeout)
	defer cancel()
	var confirmed atomic.Bool
	var asked sync.WaitGroup
	for _, address := range a.members {
		asked.Go(func() {
			d, err := cluster.Describe(ctx, n.nodes.Inquirer(), address)
			if err == nil && d.ClusterID == a.clusterID && slices.ContainsFunc(d.Members, func(m cluster.Member) bool { return m.ID == a.nodeID }) {
				confirmed.Store(true)
				cancel()
			}
		})
	}
	asked.Wait()
	if !confirmed.Load() || n.config.HasNodeID() && n.config.NodeID != a.nodeID {
		return a, false, n.record.refusal(a, "they are empty, and no other node confirms that this node is still that member")
	}
	n.log.Warn("the log dirs are empty, but this machine has run a member of a cluster with them; joining that cluster instead of creating one",
		"cluster.id", a.clusterID, "node.id", a.nodeID)
	return a, true, nil
}

// CheckRecord fails if the node is alone by its metadata, but not by the record. The image must be up to date.
func (n *Node) CheckRecord() error {
	if len(n.otherMembers().members) > 0 {
		return nil
	}
	a, found, err := n.record.read()
	if found {
		return n.record.refusal(a, "they now hold a single node, so they are probably an old copy")
	}
	return err
}
