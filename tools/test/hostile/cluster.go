package hostile

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"millrace/broker/feature/tier/store/storetest"
	"millrace/tools/client/queues"
	"millrace/tools/test/rig"
)

// The users. Each has all rights on the resources whose names begin with its own, and on their dead-letter
// topics. The exception is nobody, who has none.
const (
	tenant   = "tenant"
	nobody   = "nobody"
	quiet    = "quiet"
	password = "secret"
)

// cluster is three nodes with an authorizer. The test manages them on a plaintext listener, as the anonymous super user.
type cluster struct {
	*rig.Cluster
	secured []string // addresses of the listener for the users
	realm   *realm   // nil if no listener accepts Kerberos tickets
	// registries has the addresses of the schema registry, and is nil if that is off.
	registries []string
	limits     []*memoryLimit
	store      *storetest.Server
	source     *source // nil until a mirror copies it
}

// startCluster leaves out Kerberos and the schema registry unless full is set.
func startCluster(ctx context.Context, binary, dir string, memoryBytes int64, full bool) (_ *cluster, err error) {
	err = os.RemoveAll(dir)
	if err != nil {
		return nil, err
	}
	users := "org.apache.kafka.common.security.plain.PlainLoginModule required " +
		fmt.Sprintf("user_%s=%[4]q user_%[2]s=%[4]q user_%[3]s=%[4]q", tenant, nobody, quiet, password)
	c := &cluster{}
	if c.store, err = storetest.Start(); err != nil {
		return nil, err
	}
	c.store.SetFaults(withLatency)
	c.Cluster, err = rig.NewCluster(binary, dir, 3, []string{
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS;User:node",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,USERS:SASL_PLAINTEXT,KERBEROS:SASL_PLAINTEXT",
		"listener.name.users.sasl.enabled.mechanisms=PLAIN",
		"listener.name.users.plain.sasl.jaas.config=" + users + ";",
		"listener.name.controller.sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.controller.protocol=PLAIN",
		"listener.name.controller.plain.sasl.jaas.config=" + users + ` username="node" password="node-secret";`,
		"delegation.token.secret.key=" + password, "remote.storage.url=" + c.store.URL,
		"log.retention.check.interval.ms=1000", "log.cleaner.backoff.ms=1000", "group.initial.rebalance.delay.ms=0",
	})
	if err != nil {
		return nil, err
	}
	secured, err := c.AddListener("USERS")
	if err != nil {
		return nil, err
	}
	c.secured = strings.Split(secured, ",")
	for i, n := range c.Nodes {
		c.limits = append(c.limits, limitMemory(n.Process, i, memoryBytes))
	}
	if full {
		c.registries, err = c.AddRegistry()
	}
	if full && err == nil {
		err = c.addKerberos(dir)
	}
	if err == nil {
		err = c.Start(ctx, quietTopic)
	}
	if err == nil {
		err = errors.Join(c.allow(ctx, tenant), c.allow(ctx, quiet))
	}
	if err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}

// allow gives a user all rights on its prefix, and waits until every node knows.
func (c *cluster) allow(ctx context.Context, user string) error {
	return rig.Together(c.Nodes, func(n *rig.Broker) error {
		// A broker that answers the change enforces it.
		resp, err := rig.Ask[*kmsg.CreateACLsResponse](ctx, n.Addr, aclsOf(user))
		if err == nil && resp.Results[0].ErrorCode != 0 {
			err = fmt.Errorf("create the ACLs of %s: error code %d", user, resp.Results[0].ErrorCode)
		}
		return err
	})
}

func aclsOf(user string) *kmsg.CreateACLsRequest {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, kind := range []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup, kmsg.ACLResourceTypeTransactionalId} {
		for _, prefix := range []string{user, "dlq." + user, queues.RedriveGroup("dlq." + user)} {
			req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
				ResourceType: kind, ResourceName: prefix, ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed,
				Principal: "User:" + user, Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeAllow,
			})
		}
	}
	return req
}

// client returns a client that logs in as user.
func (c *cluster) client(user string, opts ...kgo.Opt) (*kgo.Client, error) {
	opts = append(opts, kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()))
	return kgo.NewClient(append(rig.ClientOptions(strings.Join(c.secured, ",")), opts...)...)
}

// CheckRunning implements rig.Nodes.
func (c *cluster) CheckRunning() error {
	for i, n := range c.Nodes {
		if err := n.CheckRunning(); err != nil {
			return fmt.Errorf("node %d was last seen with %d MiB: %w", n.ID, c.limits[i].takePeak()>>20, err)
		}
	}
	return nil
}

// check returns the most memory that a node has used since the last call. It fails if a node has exited or has
// exceeded its limit.
func (c *cluster) check() (peak int64, err error) {
	err = c.CheckRunning()
	for _, l := range c.limits {
		peak = max(peak, l.takePeak())
	}
	if peak > c.limits[0].bytes {
		err = errors.Join(err, fmt.Errorf("a node has used %d MiB", peak>>20))
	}
	return peak, err
}

// replaceLeader kills the leader of a topic's first partition, and returns the time until another node names a new one.
func (c *cluster) replaceLeader(ctx context.Context, topic string) (time.Duration, error) {
	resp, err := rig.Metadata(ctx, c.Nodes[0].Addr, topic)
	if err != nil {
		return 0, err
	}
	partition := resp.Topics[0].Partitions[0]
	if partition.Leader < 1 {
		return 0, errors.New("the partition has no leader")
	}
	survivor, killed := c.Nodes[int(partition.Leader)%len(c.Nodes)], time.Now()
	err = c.Nodes[partition.Leader-1].Kill()
	if err != nil {
		return 0, err
	}
	err = rig.Eventually(ctx, c, func(ctx context.Context) error {
		resp, err := rig.Metadata(ctx, survivor.Addr, topic)
		if err != nil {
			return err
		}
		for _, p := range resp.Topics[0].Partitions {
			if p.Leader < 0 || p.Leader == partition.Leader {
				return fmt.Errorf("partition %d has the leader %d", p.Partition, p.Leader)
			}
		}
		return nil
	})
	return time.Since(killed), err
}

func (c *cluster) limitedBy() string {
	if c.limits[0].cgroup == "" {
		return "GOMEMLIMIT, because no cgroup can be created"
	}
	return "cgroup"
}

func (c *cluster) close() error {
	err := c.Kill()
	c.store.Close()
	if c.source != nil {
		c.source.listener.Close()
	}
	if c.realm != nil {
		c.realm.kdc.Stop()
	}
	for _, l := range c.limits {
		err = errors.Join(err, l.close())
	}
	return err
}
