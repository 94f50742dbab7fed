//go:build long

package load

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"millrace/broker/brokertest"
	"millrace/net/certs/certstest"
)

func rawOptions(addr, topic string) Options {
	o := Defaults()
	o.Seeds, o.Topic, o.Mode, o.Raw, o.Size, o.Records, o.MaxTime = []string{addr}, topic, "e2e", true, 100, 2000, time.Minute
	return o
}

// runPhase returns the result of the only phase of o.
func runPhase(t *testing.T, o Options) (x Result) {
	t.Helper()
	err := o.Check()
	if err == nil {
		err = o.Run(t.Context(), func(r Result) error { x = r; return nil })
	}
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// faultyConn calls beforeWrite with each request of the raw client, and afterRead with the bytes of its responses.
// franz-go's own requests pass unchanged.
type faultyConn struct {
	net.Conn
	isRaw       atomic.Bool
	beforeWrite func(c net.Conn, request []byte)
	afterRead   func(b []byte)
}

func keyOf(request []byte) kmsg.Key { return kmsg.Key(binary.BigEndian.Uint16(request[4:])) }

func (c *faultyConn) Write(request []byte) (int, error) {
	if key := keyOf(request); key == kmsg.Produce || key == kmsg.Fetch {
		c.isRaw.Store(true)
		if c.beforeWrite != nil {
			c.beforeWrite(c.Conn, request)
		}
	}
	return c.Conn.Write(request)
}

func (c *faultyConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.isRaw.Load() && c.afterRead != nil {
		c.afterRead(b[:n])
	}
	return n, err
}

func withFaults(beforeWrite func(net.Conn, []byte), afterRead func([]byte)) []kgo.Opt {
	return []kgo.Opt{kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &faultyConn{Conn: c, beforeWrite: beforeWrite, afterRead: afterRead}, nil
	})}
}

func TestALibraryReadsEachRawRecordOnceAlthoughConnectionsBreak(t *testing.T) {
	addr, retries := brokertest.Start(t, nil).Addr, int64(0)
	for seed := range uint64(15) {
		r := rand.New(rand.NewPCG(seed, 0))
		o := rawOptions(addr, fmt.Sprint("seed", seed))
		o.Topics, o.Partitions, o.Producers, o.Consumers, o.FanOut = 1+r.IntN(3), 1+r.IntN(5), 1+r.IntN(3), 1+r.IntN(4), 1+r.IntN(2)
		o.BatchRecords, o.RequestBatches, o.Keys = 1+r.IntN(40), 1+r.IntN(6), r.IntN(2)*1000
		o.Compression = []string{"none", "gzip", "snappy", "lz4", "zstd"}[seed%5]
		o.Records, o.Rate = int64(150*o.BatchRecords), float64(r.IntN(2)*1000*o.BatchRecords)
		var requests atomic.Int64
		o.Login = withFaults(func(c net.Conn, _ []byte) {
			if n := requests.Add(1); n%17 == 0 && n < 100 {
				c.Close()
			}
		}, nil)
		x := runPhase(t, o)
		if x.Errors > 0 || !x.Verified || x.Records != o.Records || x.CutShort || x.EndToEnd.Count() != o.Records*int64(o.FanOut) {
			t.Fatalf("seed %d: the result of %d records is %+v", seed, o.Records, x.Phase)
		}
		retries += x.Retries
		o.Login = nil
		checkRecords(t, o)
	}
	if retries == 0 {
		t.Error("no connection broke")
	}
}

// checkRecords reads the topics of o with franz-go.
func checkRecords(t *testing.T, o Options) {
	t.Helper()
	client, err := kgo.NewClient(append(o.clientOptions(), kgo.ConsumeTopics(o.topicNames()...))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(t.Context(), o.topicNames()...)
	stored := int64(0)
	ends.Each(func(end kadm.ListedOffset) { stored += end.Offset })
	if err != nil || stored != o.Records {
		t.Fatalf("%s has %d of %d records: %v", o.Topic, stored, o.Records, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	partitionOf := map[string]string{}
	for read := int64(0); read < stored; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%s: %v", o.Topic, err)
		}
		for _, r := range fetches.Records() {
			read++
			if len(r.Value) != o.Size || (r.Key != nil) != (o.Keys > 0) || time.Since(r.Timestamp).Abs() > time.Hour {
				t.Fatalf("%s has the record %+v", o.Topic, r)
			}
			here := fmt.Sprint(r.Topic, r.Partition)
			if earlier, ok := partitionOf[string(r.Key)]; ok && earlier != here && o.Keys > 0 && o.Compression == "none" {
				t.Fatalf("the key %x is in %s and in %s", r.Key, earlier, here)
			}
			partitionOf[string(r.Key)] = here
		}
	}
}

func TestRawConsumersNoticeRecordsThatDifferFromTheAcknowledgedOnes(t *testing.T) {
	addr := brokertest.Start(t, nil).Addr
	const produceResponseBytes = 4 + 4 + 4 + 2 + len("offset") + 4 + 30 + 4
	for topic, tc := range map[string]struct {
		change func(response []byte)
		want   string
	}{
		"value": {func(b []byte) {
			if len(b) > 1000 {
				b[500] ^= 1
			}
		}, "CRC"},
		"offset": {func(b []byte) {
			if len(b) == produceResponseBytes {
				b[len(b)-21] ^= 1 // the last byte of the base offset
			}
		}, "differ from the acknowledged"},
	} {
		o := rawOptions(addr, topic)
		o.Inflight, o.BatchRecords = 1, 50
		o.Login = withFaults(nil, tc.change)
		if x := runPhase(t, o); x.Verified || !strings.Contains(x.FirstError, tc.want) {
			t.Errorf("with a wrong %s, the result is %+v", topic, x.Phase)
		}
	}
}

// deleteRecords moves the start of partition 0 to offset, as retention does.
func deleteRecords(t *testing.T, o Options, offset int64) {
	o.Login = nil
	var offsets kadm.Offsets
	offsets.AddOffset(o.Topic, 0, offset, -1)
	err := o.withAdmin(func(admin *kadm.Client) error {
		deleted, err := admin.DeleteRecords(t.Context(), offsets)
		return cmp.Or(err, deleted.Error())
	})
	if err != nil {
		t.Error(err)
	}
}

func TestRawConsumersReadWhatRetentionHasLeft(t *testing.T) {
	o := rawOptions(brokertest.Start(t, nil).Addr, "retained")
	o.Mode, o.Partitions, o.Producers, o.BatchRecords, o.Cut = "produce", 2, 1, 50, true
	runPhase(t, o)
	o.Mode = "consume"
	deleteOnce := sync.OnceFunc(func() { deleteRecords(t, o, 500) })
	o.Login = withFaults(func(net.Conn, []byte) { deleteOnce() }, nil)
	if x := runPhase(t, o); x.Errors > 0 || x.Records != o.Records-500 || x.Seconds > o.MaxTime.Seconds()/2 {
		t.Errorf("the result is %+v", x.Phase)
	}
}

func TestAnOutageOfTheConsumersIsNoLossOfRecords(t *testing.T) {
	defer func(usual time.Duration) { stallTime = usual }(stallTime)
	stallTime = 2 * time.Second
	o := rawOptions(brokertest.Start(t, nil).Addr, "outage")
	outageEnd := sync.OnceValue(func() time.Time { return time.Now().Add(2 * stallTime) })
	o.Login = withFaults(func(c net.Conn, request []byte) {
		if keyOf(request) == kmsg.Fetch && time.Now().Before(outageEnd()) {
			c.Close()
		}
	}, nil)
	if x := runPhase(t, o); x.Errors > 0 || !x.Verified {
		t.Errorf("the result is %+v", x.Phase)
	}
}

func TestTheFullClientReadsWhatRetentionHasLeft(t *testing.T) {
	o := rawOptions(brokertest.Start(t, nil).Addr, "retained")
	o.Mode, o.Partitions, o.BatchRecords, o.Cut, o.MaxTime = "produce", 2, 50, true, 20*time.Second
	runPhase(t, o)
	o.Mode, o.Raw = "consume", false
	for _, deleted := range []int64{500, 1000} { // the second leaves a partition empty
		deleteRecords(t, o, deleted)
		if x := runPhase(t, o); x.Errors > 0 || x.Records != o.Records-deleted || x.Seconds > o.MaxTime.Seconds()/2 {
			t.Errorf("the result is %+v", x.Phase)
		}
	}
}

// beforeFirstFetch calls f before the raw client's first Fetch request, which waits for f.
func beforeFirstFetch(f func()) []kgo.Opt {
	once := sync.OnceFunc(f)
	return withFaults(func(_ net.Conn, request []byte) {
		if keyOf(request) == kmsg.Fetch {
			once()
		}
	}, nil)
}

// awaitEnd waits until partition 0 has reached offset.
func awaitEnd(t *testing.T, o Options, offset int64) {
	o.Login = nil
	err := o.withAdmin(func(admin *kadm.Client) error {
		return poll(t.Context(), time.Minute, "the records", func() bool {
			ends, _ := admin.ListEndOffsets(t.Context(), o.Topic)
			return ends[o.Topic][0].Offset >= offset
		})
	})
	if err != nil {
		t.Error(err)
	}
}

func TestProducersDoNotWaitForTheReadingOfDeletedRecords(t *testing.T) {
	o := rawOptions(brokertest.Start(t, nil).Addr, "overtaken")
	const mostLag = 500
	o.BatchRecords, o.Inflight, o.MaxLagBytes, o.Cut, o.MaxTime = 50, 1, mostLag*int64(o.Size), true, 10*time.Second
	o.Login = beforeFirstFetch(func() {
		awaitEnd(t, o, mostLag+50)
		deleteRecords(t, o, mostLag+50)
	})
	if x := runPhase(t, o); x.Errors > 0 || x.Verified || x.Records != o.Records {
		t.Errorf("the result is %+v", x.Phase)
	}
}

func TestAHungBrokerIsNoLossOfRecords(t *testing.T) {
	defer func(usual time.Duration) { stallTime = usual }(stallTime)
	stallTime = 2 * time.Second
	o := rawOptions(brokertest.Start(t, nil).Addr, "hung")
	o.Login = beforeFirstFetch(func() { <-t.Context().Done() })
	if x := runPhase(t, o); x.Errors > 0 || x.Verified {
		t.Errorf("the result is %+v", x.Phase)
	}
}

func TestRecordsThatTheLogLacksAreALoss(t *testing.T) {
	defer func(usual time.Duration) { stallTime = usual }(stallTime)
	stallTime = 2 * time.Second
	o := rawOptions(brokertest.Start(t, nil).Addr, "lost")
	// The broker takes the first batch for a retry when it comes again in place of the second. It acknowledges both, and stores one.
	o.BatchRecords, o.Records = 50, 100
	var first []byte
	o.Login = withFaults(func(_ net.Conn, request []byte) {
		switch {
		case keyOf(request) != kmsg.Produce:
		case first == nil:
			first = slices.Clone(request)
		default:
			copy(request, first)
		}
	}, nil)
	if x := runPhase(t, o); x.Verified || !strings.Contains(x.FirstError, "read only 50 of 100") {
		t.Errorf("the result is %+v", x.Phase)
	}
}

func TestCompactionIsNoLossOfRecords(t *testing.T) {
	defer func(usual time.Duration) { stallTime = usual }(stallTime)
	stallTime = 5 * time.Second
	o := rawOptions(brokertest.Start(t, map[string]string{"log.cleaner.backoff.ms": "50"}).Addr, "compacted")
	o.Keys, o.Size, o.BatchRecords, o.Records = 10, 1000, 100, 5000
	o.TopicConfig = map[string]*string{"cleanup.policy": new("compact"), "segment.bytes": new("1048576")}
	plainly := o.clientOptions()
	o.Login = beforeFirstFetch(func() {
		err := poll(t.Context(), time.Minute, "compaction", func() bool {
			client, err := kgo.NewClient(append(plainly, kgo.ConsumeTopics(o.Topic))...)
			if err != nil {
				return false
			}
			defer client.Close()
			records := client.PollRecords(t.Context(), 1).Records()
			return len(records) > 0 && records[0].Offset > 0
		})
		if err != nil {
			t.Error(err)
		}
	})
	if x := runPhase(t, o); x.Errors > 0 || x.Verified {
		t.Errorf("the result is %+v", x.Phase)
	}
}

func TestAQuotaOnTheConsumersIsNoLossOfRecords(t *testing.T) {
	defer func(usual time.Duration) { stallTime = usual }(stallTime)
	stallTime = 2 * time.Second
	o := rawOptions(brokertest.Start(t, nil).Addr, "throttled")
	o.Records = 20_000
	err := o.withAdmin(func(admin *kadm.Client) error {
		_, err := admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 100}},
		}})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if x := runPhase(t, o); x.Errors > 0 || x.Verified {
		t.Errorf("the result is %+v", x.Phase)
	}
}

func TestALateRawRequestCountsFromWhenItWasDue(t *testing.T) {
	const stall = 300 * time.Millisecond
	o := rawOptions(brokertest.Start(t, nil).Addr, "stalled")
	o.BatchRecords, o.Records, o.Rate = 1, 200, 1000
	var stalled atomic.Bool
	o.Login = withFaults(func(_ net.Conn, request []byte) {
		if keyOf(request) == kmsg.Produce && !stalled.Swap(true) {
			time.Sleep(stall)
		}
	}, nil)
	// All records are due within 200 ms, so each is at least 100 ms late.
	if x := runPhase(t, o); !x.Verified || x.Publish.Quantile(0) < stall/4 || x.EndToEnd.Quantile(0) < stall/4 {
		t.Errorf("the result is %+v", x.Phase)
	}
}

func TestTheRawClientLogsInOverTLS(t *testing.T) {
	ca := certstest.New(t)
	n := brokertest.Start(t, map[string]string{
		"listeners": "SASL_SSL://127.0.0.1:0", "ssl.keystore.location": ca.Node("node", "127.0.0.1").File, "sasl.enabled.mechanisms": "PLAIN",
		"listener.name.sasl_ssl.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required user_a="b";`,
		"super.users": "User:a",
	})
	o := rawOptions(n.Addr, "secured")
	o.Login = []kgo.Opt{kgo.DialTLSConfig(ca.ClientConfig()), kgo.SASL(plain.Auth{User: "a", Pass: "b"}.AsMechanism())}
	if x := runPhase(t, o); !x.Verified || x.Records != o.Records {
		t.Errorf("the result is %+v", x.Phase)
	}
}
