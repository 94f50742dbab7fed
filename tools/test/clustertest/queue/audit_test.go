package queue

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/brokertest"
	"millrace/broker/feature/queue/waiting"
)

func TestChangesMadeThroughReadRequestsAreAudited(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "audit.log")
	n := brokertest.Start(t, map[string]string{"audit.log.file": path, "auto.create.topics.enable": "true"})
	n.Dial(t).CreateTopic("jobs", 1, "queue.features", "delay")
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	delayed := &kgo.Record{Topic: "jobs", Headers: []kgo.RecordHeader{{Key: "millrace.delay.ms", Value: []byte("3600000")}}}
	if err := client.ProduceSync(t.Context(), delayed, &kgo.Record{Topic: "automatic"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	outcomes, err := waiting.CancelCall.Ask(t.Context(), client.Broker(1), "jobs",
		waiting.CancelQuery{Offsets: []int64{delayed.Offset}})
	if err != nil || outcomes[0].State != waiting.Cancelled {
		t.Fatal(outcomes, err)
	}
	listed, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("jobs")}}}).RequestWith(t.Context(), client)
	if err != nil {
		t.Fatal(err)
	}
	for id, want := range map[[16]byte]error{listed.Topics[0].TopicID: nil, {1}: kerr.InconsistentTopicID} {
		_, err := waiting.PurgeCall.Ask(t.Context(), client.Broker(1), "jobs", waiting.PurgeQuery{TopicID: id[:]})
		if !errors.Is(err, want) {
			t.Fatalf("purge of topic ID %x: %v", id, err)
		}
	}
	n.Stop(t)
	events, _ := os.ReadFile(path)
	for _, want := range []string{
		`"CancelDelayedMessages","resources":[{"type":"TOPIC","name":"jobs","detail":"partition=0 offsets=[0]","outcome":"OK"}]`,
		`"PurgeTopic","resources":[{"type":"TOPIC","name":"jobs","detail":"partition=0 start_offset=2","outcome":"OK"}]`,
		`"AutoCreateTopics","resources":[{"type":"TOPIC","name":"automatic","outcome":"OK"}]`,
	} {
		if !strings.Contains(string(events), want) {
			t.Errorf("%s is missing in\n%s", want, events)
		}
	}
}
