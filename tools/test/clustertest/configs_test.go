package clustertest

import (
	"context"
	"fmt"
	"math"
	"reflect"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker"
	"millrace/broker/base/preflight"
	"millrace/broker/brokertest"
	"millrace/broker/cluster/controller"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/meta"
	"millrace/net/runtest"
	"millrace/net/server"
	"millrace/segment/compact"
)

// described returns the configs of a resource that have a value.
func described(c *brokertest.Conn, kind kmsg.ConfigResourceType, name string) map[string]string {
	req := &kmsg.DescribeConfigsRequest{Version: 4}
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
	values := map[string]string{}
	for _, e := range c.Do(req).(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		if e.Value != nil {
			values[e.Name] = *e.Value
		}
	}
	return values
}

// fieldAt follows a path of fields, which need not be exported. Of a slice, it takes the first element.
func fieldAt(root any, path string) any {
	v := reflect.ValueOf(root)
	for name := range strings.SplitSeq(path, ".") {
		if v.Kind() == reflect.Slice {
			v = v.Index(0)
		}
		v = reflect.Indirect(v).FieldByName(name)
		if !v.IsValid() {
			return "missing"
		}
	}
	return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem().Interface()
}

// copiedConfigs says where the running components keep their own copies of broker configs. They read the others from the image.
var copiedConfigs = map[string]map[string]string{
	"server.o.": {
		"MaxFrameBytes": "socket.request.max.bytes", "MaxLoginBytes": "sasl.server.max.receive.size", "MaxIdle": "connections.max.idle.ms",
	},
	"dirs.Opened.": {"pool.budget": "log.slab.bytes"},
	"dirs.Opened.opts.": {
		"CacheBytes": "log.cache.bytes", "JournalBytes": "log.journal.file.bytes",
		"Engine": "log.engine", "IO": "log.io", "Commit": "log.commit",
		"RetentionCheckInterval": "log.retention.check.interval.ms", "RecoveryThreads": "num.recovery.threads.per.data.dir",
		"ScrubBytesPerSecond": "log.scrub.bytes.per.second", "ScrubInterval": "log.scrub.interval.ms", "StallTimeout": "log.stall.timeout.ms",
		"HighWatermarkCheckpointInterval": "replica.high.watermark.checkpoint.interval.ms",
	},
	"groups.": {"bytes.Size": "group.coordinator.max.bytes", "groups.Size": "group.max.groups"},
	"groups.opts.Config.": {
		"MinSessionTimeoutMs": "group.min.session.timeout.ms", "MaxSessionTimeoutMs": "group.max.session.timeout.ms",
		"MaxSize":                 "group.max.size",
		"InitialRebalanceDelayMs": "group.initial.rebalance.delay.ms", "OffsetsRetentionMinutes": "offsets.retention.minutes",
		"RetentionCheckMs": "offsets.retention.check.interval.ms", "MetadataMaxBytes": "offset.metadata.max.bytes",
		"CommitTimeoutMs": "offsets.commit.timeout.ms",
	},
	"transactions.":       {"idBytes.Size": "transactional.ids.max.bytes"},
	"shareCoordinator.":   {"bytes.Size": "share.coordinator.state.max.bytes"},
	"replicas.node.opts.": {"Timeouts.MaxLag": "replica.lag.time.max.ms", "Compression": "replica.fetch.compression"},
	"config.Cluster.":     {"HeartbeatInterval": "broker.heartbeat.interval.ms"},
	"client.lease.":       {"session": "broker.session.timeout.ms"},
}

func wantDescribed(t *testing.T, values map[string]string, name string, inEffect any) {
	t.Helper()
	if d, ok := inEffect.(time.Duration); ok {
		inEffect = d.Milliseconds()
	}
	if values[name] != fmt.Sprint(inEffect) {
		t.Errorf("%s is described as %s, but %v is in effect", name, values[name], inEffect)
	}
}

// wantSameFields compares the exported fields of two structs.
func wantSameFields(t *testing.T, what string, fromDescription, inEffect any, except ...string) {
	t.Helper()
	for f, got := range reflect.Indirect(reflect.ValueOf(fromDescription)).Fields() {
		want := reflect.Indirect(reflect.ValueOf(inEffect)).FieldByIndex(f.Index)
		if f.IsExported() && !slices.Contains(except, f.Name) && !reflect.DeepEqual(got.Interface(), want.Interface()) {
			t.Errorf("%s: the description gives %s=%+v, but %+v is in effect", what, f.Name, got, want)
		}
	}
}

func wantNewTopicAsDescribed(t *testing.T, c *brokertest.Conn, node string) {
	t.Helper()
	values := described(c, kmsg.ConfigResourceTypeBroker, node)
	create := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 10_000}
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "defaults", NumPartitions: -1, ReplicationFactor: -1}}
	created := c.Do(create).(*kmsg.CreateTopicsResponse).Topics[0]
	wantDescribed(t, values, "num.partitions", created.NumPartitions)
	wantDescribed(t, values, "default.replication.factor", created.ReplicationFactor)
	deletion := c.Do(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 10_000, TopicNames: []string{"none"}}).(*kmsg.DeleteTopicsResponse)
	wantDescribed(t, values, "delete.topic.enable", deletion.Topics[0].ErrorCode != kerr.TopicDeletionDisabled.Code)
}

// wantConfigsAsDescribed compares the responses of node 1 with what it does, and with what its components hold. To cover all configs,
// it also loads each description as a configuration of its own, which knows nothing of the cluster or the memory.
func wantConfigsAsDescribed(t *testing.T, b *broker.Broker, c *brokertest.Conn) {
	wantNewTopicAsDescribed(t, c, "1")
	c.CreateTopic("queue", 1, "retention.consumed.groups", "g", "queue.features", "ttl")
	c.CreateTopic("table", 1, "cleanup.policy", "compact")
	values, image := described(c, kmsg.ConfigResourceTypeBroker, "1"), fieldAt(b, "meta").(*meta.Store).Image
	for component, fields := range copiedConfigs {
		for field, name := range fields {
			wantDescribed(t, values, name, fieldAt(b, component+field))
		}
	}
	cleaner := fieldAt(b, "cleaner.opts.Config").(func() compact.Config)()
	wantDescribed(t, values, "log.cleaner.dedupe.buffer.size", cleaner.DedupeBufferBytes)
	wantDescribed(t, values, "log.cleaner.io.buffer.load.factor", fmt.Sprintf("%.1f", cleaner.LoadFactor))
	for kind, x := range []struct{ topic, prefix string }{
		{meta.ConsumerOffsets, "offsets.topic."}, {meta.TransactionState, "transaction.state.log."},
		{meta.ShareGroupState, "share.coordinator.state.topic."},
	} {
		runtest.Until(t, 30*time.Second, x.topic+" exists", func() bool {
			keys := []string{"g:AAAAAAAAAAAAAAAAAAAABw:0"}
			c.Do(&kmsg.FindCoordinatorRequest{Version: 6, CoordinatorType: int8(kind), CoordinatorKeys: keys})
			return image().Topic(x.topic) != nil
		})
		topic := image().Topic(x.topic)
		wantDescribed(t, values, x.prefix+"num.partitions", len(topic.Partitions))
		wantDescribed(t, values, x.prefix+"replication.factor", len(topic.Partitions[0].Replicas))
		wantDescribed(t, values, x.prefix+"segment.bytes", topic.Config.SegmentBytes)
		if x.topic != meta.ConsumerOffsets {
			state := topic.PartitionState(0)
			wantDescribed(t, values, x.prefix+"min.isr", state.EffectiveMinISR())
		}
	}

	im := image()
	loaded, _, err := broker.Configs().Load(values)
	Must(t, err)
	wantSameFields(t, "broker", loaded, im.Config, "MaxConnections")
	wantSameFields(t, "store", tierconfig.StoreOf(loaded), tierconfig.StoreOf(im.Config))
	wantSameFields(t, "tokens", loaded.DelegationTokens(), im.Config.DelegationTokens())
	wantSameFields(t, "transactions", loaded.Transactions, fieldAt(b, "transactions.opts.Config"))
	wantSameFields(t, "share state", loaded.ShareState, fieldAt(b, "shareCoordinator.opts.Config"))
	connections, decompressed := int(im.Config.MaxConnections), 2147483639
	if fieldAt(b, "memory.Connections") != int64(0) {
		o := fieldAt(b, "server.o").(server.Options)
		connections = min(o.MaxClients, int(o.MaxConnMemory/server.PlainConnBytes))
		decompressed = fieldAt(b, "data.opts.Checker.MaxDecompressedBytes").(int)
	}
	wantDescribed(t, values, "max.connections", connections)
	wantDescribed(t, values, "max.decompressed.message.bytes", decompressed)

	blank, _, _ := broker.Configs().Load(nil)
	wantSameFields(t, "group", blank.ResolveGroup(described(c, kmsg.ConfigResourceTypeGroupConfig, "g")), im.GroupConfig("g"))
	for _, topic := range im.Topics() {
		own, state := described(c, kmsg.ConfigResourceTypeTopic, topic.Name), topic.PartitionState(0)
		resolved, err := blank.ResolveTopic(own)
		Must(t, err)
		wantSameFields(t, topic.Name, resolved, topic.Config,
			"MinISRIsDefault", "MinInSyncReplicas", "MaxMessageBytes", "MaxDecompressedBytes")
		wantDescribed(t, own, "min.insync.replicas", state.EffectiveMinISR())
		wantDescribed(t, own, "max.decompressed.message.bytes", decompressed)
		wantDescribed(t, own, "max.message.bytes", values["message.max.bytes"])
	}

	partition := int32(slices.IndexFunc(im.Topic("defaults").Partitions, func(p meta.Partition) bool { return p.Leader == 1 }))
	most, _ := strconv.Atoi(values["message.max.bytes"])
	wantProduced(t, c, partition, []int{most + 1}, kerr.MessageTooLarge)
	wantProduced(t, c, partition, []int{most}, nil)
}

// wantProduced sends one request with batches of exactly the given sizes to the topic "defaults", from the given partition on.
func wantProduced(t *testing.T, c *brokertest.Conn, partition int32, sizes []int, want ...error) {
	t.Helper()
	req := &kmsg.ProduceRequest{Version: 11, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{Topic: "defaults"}}}
	for i, size := range sizes {
		p := kmsg.ProduceRequestTopicPartition{Partition: partition + int32(i)}
		for n := size - 75; len(p.Records) != size; n += size - len(p.Records) {
			p.Records = ProduceRequest("", 0, 0, strings.Repeat("x", n)).Topics[0].Partitions[0].Records
		}
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	for i, p := range c.Do(req).(*kmsg.ProduceResponse).Topics[0].Partitions {
		WantCode(t, fmt.Sprint("batch ", i, " of ", sizes), p.ErrorCode, want[i])
	}
}

// unusualProps has values that a node or a cluster does not apply as they are, or passes on to topics and groups.
func unusualProps(t *testing.T) map[string]string {
	return map[string]string{
		"num.partitions": "3", "transaction.state.log.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1",
		"offsets.topic.num.partitions": "1", "offsets.topic.replication.factor": "2", "offsets.topic.segment.bytes": "1000",
		"broker.heartbeat.interval.ms": "20000", "log.cleaner.io.buffer.load.factor": "7", "cluster.maintenance.brokers": "1",
		"remote.storage.url": "file://" + t.TempDir(), "log.remote.storage.enable": "true", "log.retention.hours": "5",
		"group.share.delivery.count.limit": "7",
	}
}

func TestASoleVoterStartsAtOnceAndDescribesTheConfigsInEffect(t *testing.T) {
	t.Parallel()
	c := New(t, Options{Single: true, Props: unusualProps(t)})
	n := c.Node(1)
	n.Props["default.replication.factor"], n.Props["broker.session.timeout.ms"] = "3", "3600000"
	n.Props["controller.listener.names"], n.Props["controller.quorum.voters"] = "CONTROLLER", "1@"+c.addr(n, controllerPorts)
	n.Props["listeners"] += ",CONTROLLER://" + c.addr(n, controllerPorts)
	n.Props["broker.heartbeat.interval.ms"], n.ClaimWait = "100", time.Millisecond
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	Must(t, n.TryStart(ctx))
	wantConfigsAsDescribed(t, n.Broker, n.Dial())
}

func TestThreeNodesDescribeTheConfigsInEffect(t *testing.T) {
	t.Parallel()
	c := New(t, Options{Props: unusualProps(t)})
	c.Node(1).Props["message.max.bytes"], c.Node(3).Props["log.slab.bytes"] = "20MiB", "8MiB"
	c.Node(1).Props["num.partitions"], c.Node(2).Props["delete.topic.enable"] = "1", "false"
	c.Start(c.Nodes...)
	Must(t, c.Node(1).setBrokerConfig("", "num.recovery.threads.per.data.dir", "4"))
	wantConfigsAsDescribed(t, c.Node(1).Broker, c.Node(1).Dial())

	Must(t, c.Node(1).setBrokerConfig("", "min.insync.replicas", "1"))
	active := c.ActiveController()
	settings := active.Config().SettingsForController()
	settings["min.insync.replicas"] = "2"
	Must(t, fieldAt(active.Broker, "controller").(*controller.Controller).StoreSettings(active.ID, settings))
	c.AwaitLogged(active, "has no effect", `remedy="millrace config set min.insync.replicas=2"`)
}

// It is not parallel, because a memory limit applies to the whole process.
func TestANodeWithLittleMemoryDescribesItsLimitsAndAnswersLargerRequests(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	freeBytes := server.MaxFreeBufferBytes
	t.Cleanup(func() { server.MaxFreeBufferBytes = freeBytes })
	n := brokertest.New(t, []string{runtest.MemoryDir(t)}, unusualProps(t))
	n.Set("message.max.bytes", "50000000")
	n.Options.Memory = 128 << 20
	n.Restart(t)
	var report preflight.Report
	var text strings.Builder
	broker.Check(t.Context(), n.Config(), n.Options.Memory, &report)
	debug.SetMemoryLimit(math.MaxInt64) // the test's own batches would keep the collector busy
	report.Print(&text)
	_, mustChange, _ := strings.Cut(text.String(), "Must change")
	for _, said := range []string{mustChange, fmt.Sprint(n.Report().Limits)} {
		if !strings.Contains(said, "message.max.bytes=50000000 cannot be kept") || !strings.Contains(said, "764 MiB") {
			t.Errorf("the start or its check says: %s", said)
		}
	}
	c := n.Dial(t)
	wantConfigsAsDescribed(t, n.Broker, c)
	wantProduced(t, c, 0, []int{10 << 20, 1000}, kerr.MessageTooLarge, nil)
	wantProduced(t, c, 0, []int{5 << 20, 5 << 20}, nil, kerr.NotEnoughReplicas)
	wantProduced(t, c, 1, []int{5 << 20}, nil)
}
