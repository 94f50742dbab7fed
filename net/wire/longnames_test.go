package wire

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// An event loop hashes and copies a topic's name for each partition, also for a client that has no rights.
func TestALongNameCannotHaveManyPartitions(t *testing.T) {
	for _, c := range []struct {
		nameBytes, partitions int
		accepted              bool
	}{{249, 1000, true}, {32_767, 1, true}, {1 << 20, 1000, false}} {
		name := strings.Repeat("x", c.nameBytes)
		produce := kmsg.ProduceRequest{Version: 12, Topics: []kmsg.ProduceRequestTopic{
			{Topic: name, Partitions: make([]kmsg.ProduceRequestTopicPartition, c.partitions)},
		}}
		fetch := kmsg.FetchRequest{Version: 12, Topics: []kmsg.FetchRequestTopic{
			{Topic: name, Partitions: make([]kmsg.FetchRequestTopicPartition, c.partitions)},
		}}
		forget := kmsg.FetchRequest{Version: 12, ForgottenTopics: []kmsg.FetchRequestForgottenTopic{
			{Topic: name, Partitions: make([]int32, c.partitions)},
		}}
		for request, err := range map[string]error{
			"produce": new(ProduceRequest).Decode(12, produce.AppendTo(nil)),
			"fetch":   new(FetchRequest).Decode(12, fetch.AppendTo(nil)),
			"forget":  new(FetchRequest).Decode(12, forget.AppendTo(nil)),
		} {
			if (err == nil) != c.accepted {
				t.Errorf("%s with %+v: %v", request, c, err)
			}
		}
	}
}

// A request of 100 MiB has room for millions of partitions, each of which becomes several structs.
func TestProduceObeysTheLimitsOfARequest(t *testing.T) {
	for limit, topic := range map[string]kmsg.ProduceRequestTopic{
		ItemsLimit:        {Topic: "t", Partitions: make([]kmsg.ProduceRequestTopicPartition, MaxItems)},
		NameBytesLimit:    {Topic: strings.Repeat("x", MaxNameBytes+1)},
		NameUseBytesLimit: {Topic: strings.Repeat("x", MaxNameBytes), Partitions: make([]kmsg.ProduceRequestTopicPartition, 2100)},
	} {
		req := kmsg.ProduceRequest{Version: 12, Topics: []kmsg.ProduceRequestTopic{topic}}
		req.UnknownTags.Set(0, make([]byte, 10<<20))
		err := new(ProduceRequest).Decode(12, req.AppendTo(nil))
		if e, ok := errors.AsType[*LimitError](err); !ok || e.Limit != limit {
			t.Errorf("error %v, want the limit %s", err, limit)
		}
	}
}
