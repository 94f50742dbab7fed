package broker_test

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/brokertest"
)

func TestMetricsReportRequestsAndGroupLag(t *testing.T) {
	n := brokertest.Start(t, map[string]string{"http.listen": "127.0.0.1:0"})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.DefaultProduceTopic("t"), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for range 3 {
		if err := cl.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	offsets := kadm.Offsets{}
	offsets.AddOffset("t", 0, 1, -1)
	if err := kadm.NewClient(cl).CommitAllOffsets(ctx, "g", offsets); err != nil {
		t.Fatal(err)
	}
	for path, rows := range map[string][]string{
		"/metrics": {`millrace_request_duration_seconds_count{api="Produce"} 3`, "millrace_offline_partitions 0"},
		"/metrics/partitions": {
			`millrace_partition_start_offset{partition="0",topic="t"} 0`, `millrace_partition_end_offset{partition="0",topic="t"} 3`,
			`millrace_group_offset{group="g",partition="0",topic="t"} 1`,
		},
	} {
		status, text := page(t, n, path)
		for _, row := range rows {
			if status != 200 || !strings.Contains(text, row+"\n") {
				t.Errorf("%s answers %d, without %s", path, status, row)
			}
		}
	}
}

func TestMetricsThatAClientPushesAreExported(t *testing.T) {
	t.Parallel()
	n := brokertest.Start(t, map[string]string{"http.listen": "127.0.0.1:0"})
	n.Dial(t).Do(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: "all",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "metrics", Value: new("org.apache.kafka.")}, {Name: "interval.ms", Value: new("100")},
			{Name: "match", Value: new(`client_id=pusher,client_software_version=.+,client_source_port=[1-9]\d+`)},
		},
	}}})
	cl, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.ClientID("pusher"), kgo.DefaultProduceTopic("t"), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	want := regexp.MustCompile(`millrace_client_counter_total\{attributes="",client_id="pusher",client_instance_id="[^"]{22}",` +
		`name="org.apache.kafka.producer.connection.creation.total",software="kgo"\} [1-9]`)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		if err := cl.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if _, text := page(t, n, "/metrics"); want.MatchString(text) {
			return
		} else if time.Now().After(deadline) {
			t.Fatalf("no match for %s in\n%s", want, text)
		}
	}
}
