package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/framing"
	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/schemas"
	"millrace/net/wait"
	"millrace/tools/test/rig"
)

const (
	orderTopic  = "shop.orders"
	orderCount  = 1_000_000
	wantedOrder = 4711 // among the oldest, so that a search from the newest reads nearly all
	orderSchema = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"status","type":"string"},{"name":"total","type":"long"},
		{"name":"customer","type":{"type":"record","name":"Customer","fields":[{"name":"name","type":"string"},{"name":"city","type":"string"}]}}]}`
)

type order struct {
	id, total          int64
	status, name, city string
}

// orderOf makes one order in 50,000 a failed one.
func orderOf(id int64) order {
	o := order{id, id * 7919 % 1009, "PAID", []string{"Ada", "Grace", "Edsger", "Barbara"}[id%4], []string{"Lyon", "Köln", "Oslo"}[id%3]}
	if id%50_000 == wantedOrder {
		o.status = "FAILED"
	}
	if id == wantedOrder {
		o.name = "Müller"
	}
	return o
}

// record encodes the order without the broker's Avro code. A long in Avro is the varint of encoding/binary.
func (o order) record(schemaID int32) *kgo.Record {
	text := func(b []byte, s string) []byte { return append(binary.AppendVarint(b, int64(len(s))), s...) }
	value := binary.AppendVarint(text(binary.AppendVarint(framing.AppendID(nil, schemaID), o.id), o.status), o.total)
	return &kgo.Record{
		Topic: orderTopic, Partition: int32(o.id % partitions), Key: binary.BigEndian.AppendUint64(nil, uint64(o.id)),
		Value: text(text(value, o.name), o.city), Headers: []kgo.RecordHeader{{Key: "source", Value: []byte("web")}},
	}
}

func (t *test) writeOrders(b *tab) (schemaID int32, _ error) {
	if _, err := t.admin.CreateTopic(b.ctx, partitions, 3, nil, orderTopic); err != nil {
		return 0, err
	}
	registry, err := schemas.OverHTTP("http://" + t.registry)
	if err != nil {
		return 0, err
	}
	var registered schemas.Version
	for {
		path := schemas.SubjectPath(orderTopic+"-value") + "/versions"
		err := registry.Call(b.ctx, http.MethodPost, path, schema.Definition{Text: orderSchema}, &registered)
		if err == nil {
			break
		} else if !wait.Sleep(b.ctx.Done(), 100*time.Millisecond) { // the registry may still be starting
			return 0, fmt.Errorf("register the schema: %w", err)
		}
	}
	producer, err := kgo.NewClient(append(rig.ClientOptions(t.cluster.Bootstrap()), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		return 0, err
	}
	defer producer.Close()
	some := make([]*kgo.Record, 10_000)
	for first := 0; first < orderCount && err == nil; first += len(some) {
		for i := range some {
			some[i] = orderOf(int64(first + i)).record(registered.ID)
		}
		b.watchdog.Reset(stepTimeout)
		err = producer.ProduceSync(b.ctx, some...).FirstErr()
	}
	return registered.ID, err
}

func (t *test) findAndEditOrder(b *tab) error {
	schemaID, err := t.writeOrders(b)
	if err != nil {
		return err
	}
	b.open(t.url(2, "/topics/"+orderTopic))
	b.see("#records tbody", fmt.Sprintf(`{"id":%d,"status":"PAID"`, orderCount-1))
	t.photograph(b, "newest")
	b.fill("#field-where", "value.total > > 500")
	b.submit(mainButton, 422)
	b.seeExactly("#fault .match", ">")
	t.photograph(b, "syntax-error")

	b.fill("#field-where", "value.customer.name = 'Müller'")
	began := time.Now()
	b.submit(mainButton, 200)
	b.see("#progress", "100 % Found 1 in 1,000,000 records")
	fmt.Printf("    the search took %.1f s\n", time.Since(began).Seconds())
	b.seeExactly("#records td.key", fmt.Sprint(wantedOrder))
	b.click("#records summary")
	t.photograph(b, "found")
	b.submit("#records td.num a", 200)
	b.see(".decoding", fmt.Sprint("Avro, schema ID ", schemaID))
	t.photograph(b, "record")

	b.submit("#edit", 200)
	text := evaluate[string](b, `document.getElementById("field-value").value`)
	b.fill("#field-value", strings.Replace(text, `"FAILED"`, "17", 1))
	b.submit(mainButton, 422)
	b.see("#help-value", "field status")
	b.fill("#field-value", strings.Replace(text, "FAILED", "RETRY", 1))
	t.photograph(b, "edit")
	b.submit(mainButton, 200)
	b.see("#value", `"status": "RETRY"`)
	edited := orderOf(wantedOrder)
	edited.status = "RETRY"
	if b.err != nil {
		return nil
	}
	return errors.Join(t.checkLast(b, edited.record(schemaID)), t.stopAndSort(b), t.emptyOrders(b))
}

// checkLast compares the last record of a partition, as a Kafka client reads it.
func (t *test) checkLast(b *tab, want *kgo.Record) error {
	last := map[string]map[int32]kgo.Offset{want.Topic: {want.Partition: kgo.NewOffset().AtEnd().Relative(-1)}}
	consumer, err := kgo.NewClient(append(rig.ClientOptions(t.cluster.Bootstrap()), kgo.ConsumePartitions(last))...)
	if err != nil {
		return err
	}
	defer consumer.Close()
	fetches := consumer.PollRecords(b.ctx, 1)
	if err := fetches.Err(); err != nil {
		return err
	}
	got := fetches.Records()[0]
	sameHeader := func(a, b kgo.RecordHeader) bool { return a.Key == b.Key && bytes.Equal(a.Value, b.Value) }
	if !bytes.Equal(got.Key, want.Key) || !bytes.Equal(got.Value, want.Value) || !slices.EqualFunc(got.Headers, want.Headers, sameHeader) {
		return fmt.Errorf("a Kafka client reads %q %q %q, want %q %q %q", got.Key, got.Value, got.Headers, want.Key, want.Value, want.Headers)
	}
	return nil
}

// stopAndSort stops a search before its second step, continues it, and then sorts what it has found by a field.
func (t *test) stopAndSort(b *tab) error {
	var totals []int64
	for id := int64(wantedOrder); id < orderCount; id += 50_000 {
		totals = append(totals, orderOf(id).total)
	}
	slices.Sort(totals)
	slices.Reverse(totals)
	isSorted := func(text string) bool { return fmt.Sprint(strings.Fields(text)) == fmt.Sprint(totals) }

	remove := b.onEachPage(`addEventListener("DOMContentLoaded", () => document.getElementById("stop").click())`)
	b.open(t.url(3, "/topics/"+orderTopic+"?from=oldest&where="+url.QueryEscape("value.status = 'FAILED'")))
	remove()
	b.see("#progress", "offsets are left")
	b.click("#choose-columns")
	t.photograph(b, "stopped")
	b.click("[data-step]")
	finished := fmt.Sprintf("100 %% Found %d in 1,000,001 records", len(totals))
	b.see("#progress", finished)

	b.click(`#fields [value="value.total"]`)
	b.click(`#fields [value="value.customer.name"]`)
	b.submit("#show-columns", 200)
	b.click(`th[data-column="value.total"] button`)
	b.click(`th[data-column="value.total"] button`)
	b.see("#progress", finished)
	b.await("#records .field-value.num", "the totals, the largest first", isSorted)
	b.see("#order", "on this page only")
	b.open(t.url(1, evaluate[string](b, "location.pathname + location.search")))
	b.await("#records .field-value.num", "the same order on another node", isSorted)
	b.see("#progress", finished)
	t.photograph(b, "columns")

	download := evaluate[string](b, `fetch(document.getElementById("export").href).then((response) => response.text())`)
	if b.err == nil && (strings.Count(download, "\n") != len(totals) || strings.Count(download, `"status":"FAILED"`) != len(totals)) {
		return fmt.Errorf("downloaded %s", download)
	}
	return nil
}

func (t *test) emptyOrders(b *tab) error {
	b.open(t.url(1, "/topics/"+orderTopic+"/manage"))
	b.see("#empty", "1,000,001 records")
	t.photograph(b, "manage")
	b.fill("#field-confirm_empty", orderTopic)
	b.submit("#empty button", 200)
	b.see("#search-state", "No records")
	return nil
}
