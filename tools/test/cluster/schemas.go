package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/framing"
	"millrace/broker/feature/schema/schemaconfig"
	"millrace/broker/feature/schema/schemas"
	"millrace/net/wait"
	"millrace/tools/client/registry"
	"millrace/tools/test/rig"
)

const (
	validatedTopic   = "validated"
	validatedSubject = validatedTopic + "-value"
	// registryTimeout is how long a broker waits for the registry, such as for the schema of a record.
	registryTimeout = 8 * time.Second
	// Each record may have a schema of its own, and records pile up during a fault. These sizes keep a batch below the
	// broker's limit of 32 schemas.
	validatedBatchBytes = 1024
	validatedKeyBytes   = validatedBatchBytes / 32
)

// registrySettings need no port, because the clients reach the registry over their Kafka connections.
var registrySettings = []string{schemaconfig.RegistryListener + "=127.0.0.1:0"}

// schemaClients register different schemas through all brokers at once, delete some, and produce with the newest ID to a topic that
// validates. No ID may be given twice, no acknowledged version may be lost, no deleted one may return, and no record may be refused.
type schemaClients struct {
	cluster    *cluster
	registries []schemas.Transport // one through each broker
	producer   *kgo.Client
	findings   rig.Findings
	stop       context.CancelFunc
	running    sync.WaitGroup

	attempts     atomic.Int64
	newestID     atomic.Int32 // of validatedSubject
	sent         int64        // to each partition; owned by produce while that runs
	acknowledged [topicPartitions]atomic.Int64

	mu      sync.Mutex
	given   map[int32]schemas.Version // the acknowledged registrations, by ID
	deleted []int32                   // permanently, with an acknowledgement
}

func startSchemaClients(ctx context.Context, c *cluster, producerLog io.Writer) (w *schemaClients, err error) {
	w = &schemaClients{cluster: c, given: map[int32]schemas.Version{}}
	if err := rig.CreateTopic(ctx, c.bootstrap(), validatedTopic, topicPartitions,
		map[string]*string{schemaconfig.ValueValidation: new("full")}); err != nil {
		return nil, err
	}
	logger := kgo.BasicLogger(producerLog, kgo.LogLevelDebug, func() string { return time.Now().Format("15:04:05.000 ") })
	opts := append(rig.ImpatientOptions(c.bootstrap()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.StopProducerOnDataLossDetected(),
		kgo.ProducerBatchMaxBytes(validatedBatchBytes), kgo.WithLogger(logger))
	if w.producer, err = kgo.NewClient(opts...); err != nil {
		return nil, err
	}
	for _, n := range c.brokers() {
		client, err := kgo.NewClient(rig.ImpatientOptions(n.addr)...)
		if err != nil {
			return nil, err
		}
		w.registries = append(w.registries, registry.OverKafka(client))
	}
	running, stop := context.WithCancel(ctx)
	w.stop = stop
	for _, r := range w.registries {
		w.running.Go(func() { w.keepRegistering(running, r) })
	}
	w.running.Go(func() { w.produce(running) })
	return w, rig.AwaitGrowth(ctx, c, w.Progress, w.Failures)
}

func (w *schemaClients) anomaly(format string, args ...any) {
	w.findings.Fail(fmt.Errorf("%w: %w", rig.ErrAnomaly, fmt.Errorf(format, args...)))
}

// try sends a request, and reports whether it has succeeded. During a fault its outcome may be unknown, but it may not be refused.
func (w *schemaClients) try(ctx context.Context, r schemas.Transport, method, target string, body, answer any) bool {
	ctx, cancel := context.WithTimeout(ctx, shortRequestTimeout)
	defer cancel()
	err := r.Call(ctx, method, target, body, answer)
	if refusal, ok := errors.AsType[*schemas.Error](err); ok && refusal.Status() != http.StatusInternalServerError {
		w.anomaly("%s %s is refused with the code %d: %w", method, target, refusal.Code, err)
	}
	return err == nil
}

// keepRegistering deletes every fourth schema at once, so that the highest ID is often one that no schema has.
func (w *schemaClients) keepRegistering(ctx context.Context, r schemas.Transport) {
	for range wait.Ticks(ctx.Done(), w.cluster.registrationInterval) {
		n := w.attempts.Add(1)
		v := schemas.Version{Subject: validatedSubject}
		v.Text = fmt.Sprintf(`{"type":"record","name":"Event","doc":"attempt %d","fields":[{"name":"offset","type":"long"}]}`, n)
		if n%4 == 0 {
			v.Subject = fmt.Sprint("temporary-", n)
		}
		path := schemas.SubjectPath(v.Subject)
		if !w.try(ctx, r, http.MethodPost, path+"/versions", v.Definition, &v) {
			continue
		}
		w.noteGiven(v)
		if v.Subject == validatedSubject {
			w.newestID.Store(v.ID)
		} else if w.try(ctx, r, http.MethodDelete, path, nil, new(any)) && w.try(ctx, r, http.MethodDelete, path+"?permanent=true", nil, new(any)) {
			w.mu.Lock()
			w.deleted = append(w.deleted, v.ID)
			w.mu.Unlock()
		}
	}
}

func (w *schemaClients) noteGiven(v schemas.Version) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if earlier, ok := w.given[v.ID]; ok {
		w.anomaly("ID %d is given to %s and to %s", v.ID, earlier.Text, v.Text)
	}
	w.given[v.ID] = v
}

// produce gives each record the offset that it must get as its value.
func (w *schemaClients) produce(ctx context.Context) {
	key := make([]byte, validatedKeyBytes)
	for range wait.Ticks(ctx.Done(), rig.Paced(2*recordsTick)) {
		id, offset := w.newestID.Load(), w.sent
		if id == 0 {
			continue
		}
		w.sent++
		for p := range int32(topicPartitions) {
			record := &kgo.Record{Topic: validatedTopic, Partition: p, Key: key, Value: binary.AppendVarint(framing.AppendID(nil, id), offset)}
			w.producer.Produce(context.Background(), record, func(_ *kgo.Record, err error) { // Finish waits for it
				if err != nil {
					w.anomaly("record %d of %s-%d, with the acknowledged schema %d: %w", offset, validatedTopic, p, id, err)
				}
				w.acknowledged[p].Add(1)
			})
		}
	}
}

func (w *schemaClients) Progress() map[string]int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	counters := map[string]int64{"no broker registers schemas": int64(len(w.given))}
	for p := range w.acknowledged {
		counters[fmt.Sprintf("%s-%d acknowledges no records", validatedTopic, p)] = w.acknowledged[p].Load()
	}
	return counters
}

func (w *schemaClients) Failures() error { return w.findings.Err() }

// Check compares the registry with all that it has acknowledged before the call.
func (w *schemaClients) Check(ctx context.Context) error {
	w.mu.Lock()
	given, deleted := maps.Clone(w.given), slices.Clone(w.deleted)
	w.mu.Unlock()
	var stored map[int32]schemas.Version
	err := w.cluster.eventually(ctx, func(ctx context.Context) (err error) {
		stored, err = w.list(ctx)
		return err
	})
	if err != nil {
		return err
	}
	for id, v := range given {
		s, found := stored[id]
		if found && (s.Text != v.Text || s.Subject != v.Subject || s.Version != v.Version) || !found && v.Subject == validatedSubject {
			w.anomaly("ID %d was acknowledged as %+v, and is now %+v", id, v, s)
		}
	}
	for _, id := range deleted {
		if s, found := stored[id]; found {
			w.anomaly("ID %d was deleted permanently, and is now %+v", id, s)
		}
	}
	return w.Failures()
}

// list returns all versions by ID. A change between two pages may hide a temporary subject, but no version of validatedSubject.
func (w *schemaClients) list(ctx context.Context) (map[int32]schemas.Version, error) {
	all := map[int32]schemas.Version{}
	for _, prefix := range []string{validatedSubject, "temporary-"} {
		for offset, more := 0, true; more; {
			var page []schemas.Version
			target := fmt.Sprintf("/schemas?deleted=true&subjectPrefix=%s&offset=%d", prefix, offset)
			if err := w.registries[0].Call(ctx, http.MethodGet, target, nil, &page); err != nil {
				return nil, err
			}
			for _, v := range page {
				if other, ok := all[v.ID]; ok && other.Subject+other.Text != v.Subject+v.Text {
					w.anomaly("ID %d is stored as %+v and as %+v", v.ID, other, v)
				}
				all[v.ID] = v
			}
			offset, more = offset+len(page), len(page) > 0
		}
	}
	return all, nil
}

// Finish also checks that each partition has every record once and in order.
func (w *schemaClients) Finish(ctx context.Context) error {
	w.stop()
	w.running.Wait()
	err := errors.Join(w.producer.Flush(ctx), w.Check(ctx))
	for p := int32(0); p < topicPartitions && err == nil; p++ {
		for r := range rig.ReadRecords(ctx, w.cluster.bootstrap(), validatedTopic, p, 0, w.sent, &err) {
			_, data, _ := framing.Split(r.Value, nil)
			if want, _ := binary.Varint(data.Payload); want != r.Offset {
				w.anomaly("record %d of %s-%d is at offset %d", want, validatedTopic, p, r.Offset)
			}
		}
	}
	return errors.Join(err, w.Failures())
}

func (w *schemaClients) Summary() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return fmt.Sprintf("%d schemas registered and %d deleted; %d records validated", len(w.given), len(w.deleted), w.sent*topicPartitions)
}
