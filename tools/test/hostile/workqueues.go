package hostile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension/counts"
	"millrace/segment/batch"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
	"millrace/tools/test/rig"
)

// The tenant's work queues.
const (
	backlogQueue  = tenant + "-backlog"   // has millions of jobs, and a size limit and a TTL that make the leader read them
	failingQueue  = tenant + "-failing"   // has costly dead letters
	lossyQueue    = tenant + "-lossy"     // has no dead-letter topic
	droppingQueue = tenant + "-dropping"  // its jobs expire at once
	archiveQueue  = tenant + "-archiving" // its jobs expire at once, and become dead letters

	idleQueues = 200
)

// storeWorkQueues creates the queues as the super user, because the tenant lacks the right to give them dead letters.
func (d *tenantData) storeWorkQueues(ctx context.Context, c *cluster, client *kgo.Client) error {
	superUser, err := kgo.NewClient(rig.ClientOptions(c.Bootstrap())...)
	if err != nil {
		return err
	}
	defer superUser.Close()
	for name, change := range map[string]func(*queues.Settings){
		backlogQueue:  func(s *queues.Settings) { s.TTLMs, s.MaxBytes = 86_400_000, 1<<30 },
		failingQueue:  func(*queues.Settings) {},
		droppingQueue: func(s *queues.Settings) { s.TTLMs = 1 },
		archiveQueue:  func(s *queues.Settings) { s.TTLMs, s.DeadLetterExpired = 1, true },
	} {
		s := queues.DefaultSettings()
		change(&s)
		if _, err := queues.Create(ctx, superUser, name, s, queues.CreateOptions{}); err != nil {
			return fmt.Errorf("create queue %s: %w", name, err)
		}
	}
	err = errors.Join(createBareQueue(ctx, client, lossyQueue), createIdleQueues(ctx, client))
	if err != nil {
		return err
	}
	for topic, batches := range map[string][][]byte{
		backlogQueue:          slices.Repeat([][]byte{d.bombs[manyRecords], d.bombs[hugeValue], d.bombs[manyHeaders]}, 8),
		failingQueue:          {d.bombs[manyRecords]},
		lossyQueue:            {d.bombs[manyRecords]},
		"dlq." + failingQueue: costlyLetters(),
	} {
		if err := d.store(ctx, c, client, topic, batches); err != nil {
			return err
		}
	}
	return nil
}

// createBareQueue creates a queue without dead letters, which the tenant may do.
func createBareQueue(ctx context.Context, client *kgo.Client, name string) error {
	_, err := kadm.NewClient(client).CreateTopic(ctx, 1, -1, map[string]*string{"retention.consumed.groups": &name}, name)
	if err != nil {
		return fmt.Errorf("create topic %s: %w", name, err)
	}
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	// The node that is asked may not know the topic yet.
	return records.Retry(ctx, func() error { return queues.EnsureGroup(ctx, client, name, name) })
}

func createIdleQueues(ctx context.Context, client *kgo.Client) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	for i := range idleQueues {
		name := fmt.Sprint(tenant, "-idle-queue-", i)
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{
			Topic: name, NumPartitions: 1, ReplicationFactor: 1,
			Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "retention.consumed.groups", Value: &name}},
		})
	}
	_, err := req.RequestWith(ctx, client)
	return err
}

// costlyLetters returns batches of made-up dead letters: some huge ones, and then very many copies of one.
func costlyLetters() (batches [][]byte) {
	letter := func(offset int, value []byte) record {
		r := record{key: []byte("k"), value: value}
		for name, text := range map[string]string{"topic": failingQueue, "group": failingQueue, "partition": "0", "offset": fmt.Sprint(offset)} {
			r.headers = append(r.headers, batch.Header{Key: "__dlq.errors." + name, Value: []byte(text)})
		}
		return r
	}
	huge := bytes.Repeat([]byte{1}, 15<<20)
	for i := range 8 {
		batches = append(batches, batchOf(1, letter(i, huge)))
	}
	return append(batches, batchOf(100_000, letter(len(batches), nil)))
}

// flooding returns an attack in which each part calls once again and again. The calls get different numbers.
func flooding(name string, once func(ctx context.Context, c *cluster, node int, user string, n int64)) attack {
	var calls atomic.Int64
	return repeating("work queues: "+name, maxSends, func(ctx context.Context, c *cluster, node int, user string) {
		once(ctx, c, node, user, calls.Add(1))
	})
}

// floodingRoute returns an attack on a route. body may be nil.
func floodingRoute(method, path string, query url.Values, body func(n int64) string) attack {
	return flooding(method+" "+path, func(ctx context.Context, c *cluster, node int, user string, n int64) {
		var content io.Reader
		if body != nil {
			content = strings.NewReader(body(n))
		}
		_ = call(ctx, c.Nodes[node].HTTP, user, route{method, path, query}, content, io.Discard)
	})
}

// workQueueAttacks returns the attacks that need a queue with costly content.
func workQueueAttacks(d *tenantData) (attacks []attack) {
	for _, path := range []string{"/v1/queues", "/queues", "/v1/queues/" + backlogQueue, "/v1/groups/" + backlogQueue, "/v1/queues/" + failingQueue} {
		attacks = append(attacks, floodingRoute("GET", path, nil, nil))
	}
	add := func(name string, req func() kmsg.Request) {
		attacks = append(attacks, sending("work queues: "+name, inTurn, func() []byte { return frameOf(req(), 0) }))
	}
	add("count a huge backlog", func() kmsg.Request {
		return countAtManyOffsets(counts.Question{Topic: backlogQueue, ShareGroup: backlogQueue})
	})
	add("ask for the lag of a huge backlog", func() kmsg.Request {
		groups := []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: backlogQueue}}
		return &kmsg.DescribeShareGroupOffsetsRequest{Version: 1, Groups: slices.Repeat(groups, 100)}
	})
	attacks = append(attacks,
		floodingRoute("PATCH", "/v1/queues/"+backlogQueue, nil, func(n int64) string { // each change invalidates the counts
			return fmt.Sprintf(`{"ttl_ms": %d, "filter": "KEY <> '%d'", "accept_loss": true}`, 86_400_000+n, n)
		}),
		floodingRoute("PATCH", "/v1/groups/"+backlogQueue+"/configs", nil, func(n int64) string { // each refusal reads a sample of the jobs
			return fmt.Sprintf(`{"configs": {"share.filter": "KEY <> '%d'"}}`, n)
		}),
		floodingRoute("GET", "/v1/queues/"+failingQueue+"/dead-letters", url.Values{"limit": {"1000"}}, nil),
		floodingRoute("POST", "/v1/queues/"+failingQueue+"/redrive", nil, func(n int64) string {
			return fmt.Sprintf(`{"letters": [{"partition": 0, "offset": %d}]}`, n%200)
		}),
		flooding("create, purge and delete queues", createAndDelete))
	for _, queue := range []string{failingQueue, lossyQueue} {
		attacks = append(attacks, flooding("give up the jobs of "+queue, func(ctx context.Context, c *cluster, node int, user string, _ int64) {
			receiveAnd(ctx, c.Nodes[node].HTTP, user, queue, "reject")
		}))
	}
	for _, queue := range []string{droppingQueue, archiveQueue} {
		for _, b := range []bomb{manyRecords, hugeValue} {
			add(fmt.Sprintf("let %s expire in %s", b, queue), func() kmsg.Request { return d.produce(queue, d.bombs[b], 1) })
		}
	}
	return attacks
}

// createAndDelete uses few names, so that the calls collide and an interrupted attack leaves few queues behind.
func createAndDelete(ctx context.Context, c *cluster, node int, user string, n int64) {
	client, err := c.client(user, kgo.WithContext(ctx))
	if err != nil {
		return
	}
	defer client.Close()
	name := fmt.Sprint(tenant, "-transient-", n%32)
	_ = createBareQueue(ctx, client, name)
	_ = call(ctx, c.Nodes[node].HTTP, user, route{method: "POST", path: "/v1/queues/" + name + "/purge"}, strings.NewReader("{}"), io.Discard)
	_ = call(ctx, c.Nodes[node].HTTP, user, route{method: "DELETE", path: "/v1/queues/" + name}, nil, io.Discard)
}
