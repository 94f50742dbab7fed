package rig

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Cluster is one or more Millrace nodes on free loopback ports, each a broker and a controller. Call its methods from
// one goroutine.
type Cluster struct {
	Nodes []*Broker // Nodes[i] has the ID i+1
	dir   string
}

// NewCluster prepares the nodes, with their data and output in dir. sets are KEY=VALUE settings for all nodes.
func NewCluster(binary, dir string, nodes int, sets []string) (*Cluster, error) {
	addrs := make([]struct{ client, http, controller string }, nodes)
	var unset []*string
	for i := range addrs {
		unset = append(unset, &addrs[i].client, &addrs[i].http, &addrs[i].controller)
	}
	if err := errors.Join(os.MkdirAll(dir, 0o755), FindPorts(unset...)); err != nil {
		return nil, err
	}
	var voters []string
	for i, a := range addrs {
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, a.controller))
	}
	c := &Cluster{dir: dir}
	for i, a := range addrs {
		listeners, own := "listeners=PLAINTEXT://"+a.client, []string{fmt.Sprint("node.id=", i+1)}
		if nodes > 1 {
			listeners += ",CONTROLLER://" + a.controller
			own = append(own, "controller.listener.names=CONTROLLER", "controller.quorum.voters="+strings.Join(voters, ","))
		}
		command := []string{binary, "serve", "--data-dir", c.Data(i), "--http", a.http, "--set", listeners}
		for _, s := range append(own, sets...) {
			command = append(command, "--set", s)
		}
		c.Nodes = append(c.Nodes, &Broker{Addr: a.client, HTTP: a.http, Controller: a.controller, Process: NewProcess("broker", c.Data(i)+".log", command...)})
	}
	return c, nil
}

// Data returns the log dir of Nodes[i].
func (c *Cluster) Data(i int) string { return filepath.Join(c.dir, fmt.Sprint("node", i+1)) }

// Bootstrap returns the nodes' addresses, separated by commas.
func (c *Cluster) Bootstrap() string {
	var addrs []string
	for _, n := range c.Nodes {
		addrs = append(addrs, n.Addr)
	}
	return strings.Join(addrs, ",")
}

// Start starts the nodes that are not running. It returns when every node reports that all brokers are live and that
// every partition has a leader and all its replicas in sync.
func (c *Cluster) Start(ctx context.Context) error {
	for _, n := range c.Nodes {
		if n.PID() != 0 {
			continue
		}
		if err := n.Start(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	for _, n := range c.Nodes {
		for err := c.inSync(n.Addr); err != nil; err = c.inSync(n.Addr) {
			if ended := n.StayAlive(ctx, 20*time.Millisecond); ended != nil {
				return fmt.Errorf("wait for %s: %w (last: %w)", n.Addr, ended, err)
			}
		}
	}
	return nil
}

// inSync makes one attempt to see the state that Start waits for.
func (c *Cluster) inSync(addr string) error {
	conn, err := net.DialTimeout("tcp", addr, time.Second)
	if err != nil {
		return err
	}
	defer conn.Close()
	req, resp := kmsg.NewPtrMetadataRequest(), kmsg.NewPtrMetadataResponse()
	req.Version, resp.Version = 1, 1
	if err := errors.Join(conn.SetDeadline(time.Now().Add(10*time.Second)), RoundTrip(conn, req, resp)); err != nil {
		return err
	}
	if len(resp.Brokers) != len(c.Nodes) {
		return fmt.Errorf("%d of %d brokers are live", len(resp.Brokers), len(c.Nodes))
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.Leader < 0 || len(p.ISR) != len(p.Replicas) {
				return fmt.Errorf("%s-%d has leader %d and ISR %v", *t.Topic, p.Partition, p.Leader, p.ISR)
			}
		}
	}
	return nil
}

// Stop sends SIGTERM to all nodes at once and waits for them to exit. It returns an error unless every shutdown was
// clean.
func (c *Cluster) Stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	return Together(c.Nodes, func(n *Broker) error { return n.Stop(ctx) })
}

// Kill sends SIGKILL to all nodes at once and waits for them to exit.
func (c *Cluster) Kill() error { return Together(c.Nodes, (*Broker).Kill) }
