package tier

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/tier/store/storetest"
	"millrace/broker/feature/tier/tiers"
	ct "millrace/tools/test/clustertest"
)

// tierCluster is a cluster with an S3 server. The tests that use it have partition 0 of the topic t.
type tierCluster struct {
	*ct.Cluster
	store *storetest.Server
}

// hardlyLocal makes a topic upload its records after a second, and delete them locally then.
var hardlyLocal = []string{"remote.storage.enable", "true", "local.retention.ms", "1", "retention.ms", "-1"}

func tiered(configs ...string) []string {
	all := map[string]string{}
	for pair := range slices.Chunk(slices.Concat(hardlyLocal, configs), 2) {
		all[pair[0]] = pair[1]
	}
	configs = nil
	for key, value := range all {
		configs = append(configs, key, value)
	}
	return configs
}

func newStore(t *testing.T) *storetest.Server {
	s, err := storetest.Start()
	ct.Must(t, err)
	t.Cleanup(s.Close)
	return s
}

func newOn(t *testing.T, s *storetest.Server, o ct.Options) tierCluster {
	props := map[string]string{"remote.storage.url": s.URL, "offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "2",
		"share.coordinator.state.topic.num.partitions": "2", "group.initial.rebalance.delay.ms": "0"}
	maps.Copy(props, o.Props)
	o.Props = props
	return tierCluster{ct.New(t, o), s}
}

func startOn(t *testing.T, s *storetest.Server, o ct.Options) tierCluster {
	c := newOn(t, s, o)
	c.Start(c.Nodes...)
	if !o.Single { // a broker that is stopped sooner would hold up the uploads of its partitions
		c.Await("all brokers have confirmed the store", func() bool {
			return slices.ContainsFunc(c.Brokers, func(n *ct.Node) bool { return n.Logged("have confirmed remote storage", "[1 2 3]") })
		})
	}
	return c
}

func startTiered(t *testing.T, o ct.Options) tierCluster {
	t.Parallel()
	return startOn(t, newStore(t), o)
}

func (c tierCluster) tierStatus() (s tiers.Status) {
	c.T().Helper()
	s, err := ct.AskFirst(c.Cluster, tiers.StatusCall, "", tiers.Query{})
	ct.Must(c.T(), err)
	return s
}

// awaitPartition waits until the leader's description of partition 0 fits.
func (c tierCluster) awaitPartition(topic, what string, fits func(tiers.Partition) bool) (p tiers.Partition) {
	c.T().Helper()
	failed := c.T().Failed()
	defer func() {
		if c.T().Failed() && !failed {
			c.T().Logf("the partition: %+v", p)
		}
	}()
	c.Await(topic+" "+what, func() bool {
		described, err := ct.AskFirst(c.Cluster, tiers.TopicCall, topic, tiers.Query{})
		if err != nil || len(described.Partitions) == 0 {
			return false
		}
		p = described.Partitions[0]
		return fits(p)
	})
	return p
}

// awaitOnlyRemote waits until the leader has no record left.
func (c tierCluster) awaitOnlyRemote(topic string) tiers.Partition {
	c.T().Helper()
	return c.awaitPartition(topic, "is only in the store", func(p tiers.Partition) bool { return p.LocalStart == p.LogEnd && p.TieredEnd == p.LogEnd })
}

// objects returns the names of the cluster's objects that contain a text.
func (c tierCluster) objects(part string) []string {
	c.T().Helper()
	names, err := storetest.Names(c.T().Context(), c.store.Direct, c.tierStatus().Directory+"/")
	ct.Must(c.T(), err)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.Contains(name, part) })
}

func (c tierCluster) awaitNoObjects() {
	c.T().Helper()
	c.Await("the store has no records", func() bool { return len(c.objects("/topics/")) == 0 })
}

func (c tierCluster) deleteTopic(name string) {
	c.T().Helper()
	_, err := kadm.NewClient(c.Client()).DeleteTopic(c.T().Context(), name)
	ct.Must(c.T(), err)
}

func (c tierCluster) tryCommand(command tiers.Command) (o tiers.Outcome, err error) {
	return ct.AskFirst(c.Cluster, tiers.CommandCall, "", command)
}

func (c tierCluster) command(command tiers.Command) tiers.Outcome {
	c.T().Helper()
	o, err := c.tryCommand(command)
	ct.Must(c.T(), err)
	return o
}

func (c tierCluster) wantRefusal(command tiers.Command, part string) {
	c.T().Helper()
	if _, err := c.tryCommand(command); err == nil || !strings.Contains(err.Error(), part) {
		c.T().Errorf("%s gives %v, want an error with %q", command.Verb, err, part)
	}
}

// backUp makes a backup that has all records so far.
func (c tierCluster) backUp() tiers.Backup {
	c.T().Helper()
	for {
		o := c.command(tiers.Command{Verb: tiers.Begin})
		b := c.awaitBackup(o.Begun)
		if !o.Joined {
			return b
		}
	}
}

// awaitBackup returns the newest backup, once that has at least the given number.
func (c tierCluster) awaitBackup(number int64) tiers.Backup {
	c.T().Helper()
	var all []tiers.Backup
	c.Await("the backup is complete", func() bool {
		all = c.tierStatus().Backups
		return len(all) > 0 && all[len(all)-1].Number >= number
	})
	return all[len(all)-1]
}

func (c tierCluster) restore(command tiers.Command) tiers.Outcome {
	c.T().Helper()
	command.Verb = tiers.Restore
	o := c.command(command)
	c.Await("the partitions are restored", func() bool { return c.tierStatus().Restoring == 0 })
	return o
}

// consume returns the next n values of a consumer.
func consume(t *testing.T, consumer *kgo.Client, n int) (values []string) {
	t.Helper()
	for len(values) < n {
		ctx, cancel := contextWithTimeout(t)
		fetches := consumer.PollRecords(ctx, n-len(values))
		cancel()
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d of %d records: %v", len(values), n, err)
		}
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}

// readFrom returns n committed values from an offset on. An offset that is out of range is an error.
func (c tierCluster) readFrom(t *testing.T, topic string, offset int64, n int) []string {
	t.Helper()
	consumer := c.Client(kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(offset)}}))
	defer consumer.Close()
	return consume(t, consumer, n)
}

// bulkyValues returns values of 100 kB, which do not compress.
func bulkyValues(prefix string, n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprint(prefix, i, "-", randomText(100_000)))
	}
	return values
}

func randomText(n int) string {
	b := make([]byte, n*3/4)
	rand.Read(b)
	return base64.RawURLEncoding.EncodeToString(b)
}

func contextWithTimeout(t *testing.T) (context.Context, context.CancelFunc) {
	return context.WithTimeout(t.Context(), ct.Timeout)
}

func (c tierCluster) send(topic string, values ...string) []string {
	c.T().Helper()
	client := c.Client()
	defer client.Close()
	for chunk := range slices.Chunk(values, 3) {
		var records []*kgo.Record
		for _, v := range chunk {
			records = append(records, &kgo.Record{Topic: topic, Key: []byte(v[:1]), Value: []byte(v)})
		}
		ct.Must(c.T(), client.ProduceSync(c.T().Context(), records...).FirstErr())
	}
	return values
}
