package hostile

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/framing"
	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/schemaconfig"
	"millrace/segment/batch"
	"millrace/tools/client/queues"
	"millrace/tools/test/rig"
)

const (
	// validatedTopic checks whole payloads.
	validatedTopic = tenant + "-validated"
	// decodedTopic checks nothing, so it stores what validatedTopic refuses. A view and a share group of the topic's name filter it.
	decodedTopic = tenant + "-decoded"
	decodedView  = tenant + "-decoded-view"
	// schemasPerBatch is the most that validation accepts.
	schemasPerBatch = 32
)

// fieldFilter names as many fields as are allowed, and matches no record.
var fieldFilter = joined(16, "value.m[%[1]d].a.b LIKE '%%"+strings.Repeat("_", 200)+"b'", " OR ")

// namedBatch is a costly batch.
type namedBatch struct {
	name  string
	batch []byte
}

// storePayloadSchemas returns a batch with each costly payload.
func (s *tenantSchemas) storePayloadSchemas() (batches []namedBatch) {
	s.setLevel(validatedTopic+"-value", "NONE")
	for _, p := range costlyPayloads() {
		value := append(framing.AppendID(nil, s.register(validatedTopic+"-value", p.schema)), p.payload...)
		batches = append(batches, namedBatch{p.name, batchOf(1, record{value: value})})
	}
	inJSON := s.withImports(schema.JSON, `{"title":"%d","default":`+zeros(250_000)+"}")
	inProtobuf := s.withImports(schema.Protobuf, `syntax = "proto3"; message M%d {`+joined(5000, "bool f%[1]d=%[1]d;", "")+"}")
	inProtobuf.Text = `syntax = "proto3";` + joined(4, `import "i%[2]d";`, "") + "message M {}"
	value := append(framing.AppendID(nil, s.register(validatedTopic+"-value", inProtobuf)), 0)
	return append(batches, namedBatch{"Protobuf with large imports", batchOf(1, record{value: value})},
		namedBatch{"many schemas with large imports", batchOfValues(schemasPerBatch, func(i int) []byte {
			inJSON.Text = fmt.Sprintf(`{"title":"%d"}`, i)
			return append(framing.AppendID(nil, s.register(validatedTopic+"-value", inJSON)), '0')
		})})
}

// withImports registers four schemas, and returns one without a text that refers to them. That one is large only once parsed.
func (s *tenantSchemas) withImports(language schema.Type, format string) schema.Definition {
	d := schema.Definition{Type: language}
	for i := range 4 {
		subject := fmt.Sprint(tenant, "-import-", language, i)
		s.register(subject, schema.Definition{Type: language, Text: fmt.Sprintf(format, i)})
		d.References = append(d.References, schema.Reference{Name: fmt.Sprint("i", i), Subject: subject, Version: 1})
	}
	return d
}

// batchOfValues returns a zstd batch with the values that value returns for the numbers below n.
func batchOfValues(n int, value func(int) []byte) []byte {
	w, now := batch.NewBuilder(), time.Now().UnixMilli()
	w.Codec, w.LeaderEpoch = batch.Zstd, 0
	for i := range n {
		w.Add(now, nil, value(i))
	}
	b, _ := w.Build(nil) // fails only above 2 GiB
	return b
}

func unknownGUID(int) []byte {
	value := make([]byte, 17)
	value[0] = 1
	rand.Read(value[1:])
	return value
}

// recordAttacks returns the attacks on validation and on filters. The schemas with largeIDs do not all fit into a broker's cache.
func recordAttacks(ctx context.Context, c *cluster, d *tenantData, client *kgo.Client, payloads []namedBatch, largeIDs []int32) (attacks []attack, _ error) {
	err := errors.Join(
		rig.CreateTopic(ctx, c.Bootstrap(), validatedTopic, 1, map[string]*string{schemaconfig.ValueValidation: new("full")}),
		rig.CreateTopic(ctx, c.Bootstrap(), manySchemasTopic, 1, map[string]*string{schemaconfig.ValueValidation: new("id")}),
		rig.CreateTopic(ctx, c.Bootstrap(), decodedTopic, 1, nil))
	if err != nil {
		return nil, err
	}
	add := func(name string, build func() kmsg.Request) {
		attacks = append(attacks, varying("schemas: "+name, inTurn, build))
	}
	for _, b := range payloads {
		a := sending("schemas: validate "+b.name, inTurn, func() []byte { return frameOf(d.produce(validatedTopic, b.batch, 16), 0) })
		a.rounds = 8
		attacks = append(attacks, a)
	}
	largeID := func(i int) []byte { return framing.AppendID(nil, largeIDs[i%len(largeIDs)]) }
	first := 0
	add("validate the IDs of many large schemas", func() kmsg.Request {
		first += schemasPerBatch
		return d.produce(manySchemasTopic, batchOfValues(schemasPerBatch, func(i int) []byte { return largeID(first + i) }), 1)
	})
	add("validate unknown IDs", func() kmsg.Request {
		return d.produce(manySchemasTopic, batchOfValues(schemasPerBatch, unknownGUID), 1)
	})
	foreign := d.produce(validatedTopic, batchOf(1, record{value: framing.AppendID(nil, quietFirstSchema)}), 100)
	add("validate another user's ID", func() kmsg.Request { return foreign })

	stored := append(payloads,
		namedBatch{"deep JSON", batchOf(1000, record{value: []byte(`{"m":` + strings.Repeat("[", 990) + strings.Repeat("]", 990) + "}")})},
		namedBatch{"the IDs of many large schemas", batchOfValues(5000, largeID)},
		namedBatch{"unknown IDs", batchOfValues(20_000, unknownGUID)})
	onFilters, err := filterAttacks(ctx, c, d, client, stored)
	return append(attacks, onFilters...), err
}

// filterAttacks stores batches in decodedTopic, and returns the attacks that filter them.
func filterAttacks(ctx context.Context, c *cluster, d *tenantData, client *kgo.Client, batches []namedBatch) (attacks []attack, _ error) {
	offset := int64(0)
	for _, b := range batches {
		if err := d.store(ctx, c, client, decodedTopic, [][]byte{b.batch}); err != nil {
			return nil, err
		}
		p := kmsg.NewFetchRequestTopicPartition()
		p.FetchOffset, p.PartitionMaxBytes = offset, math.MaxInt32
		fetch := kmsg.NewPtrFetchRequest()
		fetch.Version, fetch.MinBytes, fetch.MaxWaitMillis = 12, 1, 500
		fetch.Topics = []kmsg.FetchRequestTopic{{Topic: decodedView, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		attacks = append(attacks, varying("schemas: filter "+b.name+" in a view", inTurn, func() kmsg.Request { return fetch }))
		query := url.Values{"from": {fmt.Sprint(offset)}, "partition": {"0"}, "limit": {fmt.Sprint(min(batch.Batch(b.batch).Count(), 1000))}}
		read := func(ctx context.Context, c *cluster, node int, user string) {
			_ = call(ctx, c.Nodes[node].HTTP, user, route{"GET", "/v1/topics/" + decodedTopic + "/records", query}, nil, io.Discard)
		}
		attacks = append(attacks, repeating("schemas: decode "+b.name+" in the HTTP API", maxSends, read))
		offset += batch.Batch(b.batch).NextOffset() // its base offset is 0
	}
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, decodedTopic)
	if end := ends[decodedTopic][0].Offset; end != offset {
		return nil, errors.Join(err, fmt.Errorf("%s has %d of %d records", decodedTopic, end, offset))
	}
	err = errors.Join(
		rig.CreateTopic(ctx, c.Bootstrap(), decodedView, -1, map[string]*string{"view.source": new(decodedTopic), "view.filter": &fieldFilter}),
		rig.ConfigureGroup(ctx, c.Bootstrap(), c, decodedTopic, map[string]string{"share.auto.offset.reset": "earliest", "share.filter": fieldFilter}),
		queues.EnsureGroup(ctx, client, decodedTopic, decodedTopic))
	inGroup := repeating("schemas: filter in a share group", 1, func(ctx context.Context, c *cluster, node int, user string) {
		receiveAnd(ctx, c.Nodes[node].HTTP, user, decodedTopic, "release")
	})
	inGroup.rounds = 16
	search := route{"GET", "/v1/topics/" + decodedTopic + "/records", url.Values{"from": {"start"}, "where": {fieldFilter}}}
	inAPI := repeating("schemas: filter in the HTTP API", maxSends, func(ctx context.Context, c *cluster, node int, user string) {
		_ = call(ctx, c.Nodes[node].HTTP, user, search, nil, io.Discard)
	})
	return append(attacks, inGroup, inAPI), err
}
