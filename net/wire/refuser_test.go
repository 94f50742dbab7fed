package wire

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestARefusedItemFollowsTheEntriesOfTheHandler(t *testing.T) {
	earlier := []kmsg.ListOffsetsResponseTopic{{Topic: "served"}, {Partitions: make([]kmsg.ListOffsetsResponseTopicPartition, 2)}}
	resp, r := &kmsg.ListOffsetsResponse{Topics: earlier[:1]}, Refuser{Code: 29}
	r.AddItems(resp, []kmsg.ListOffsetsRequestTopic{{Topic: "denied", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: 7}}}})
	want := []kmsg.ListOffsetsResponseTopic{{Topic: "served"}, {Topic: "denied", Partitions: []kmsg.ListOffsetsResponseTopicPartition{
		{Partition: 7, ErrorCode: 29, Timestamp: -1, Offset: -1, LeaderEpoch: -1},
	}}}
	if !reflect.DeepEqual(resp.Topics, want) {
		t.Errorf("got %+v", resp.Topics)
	}
}

func TestARefusalNamesEachItemAndBoundsItsMessages(t *testing.T) {
	resp, r := &kmsg.DeleteTopicsResponse{}, Refuser{Code: 29, Message: new("no"), MaxMessages: 1}
	r.AddEntries(resp, &kmsg.DeleteTopicsRequest{TopicNames: []string{"a", "b"}})
	want := []kmsg.DeleteTopicsResponseTopic{{Topic: new("a"), ErrorCode: 29, ErrorMessage: r.Message}, {Topic: new("b"), ErrorCode: 29}}
	if !reflect.DeepEqual(resp.Topics, want) {
		t.Errorf("got %+v", resp.Topics)
	}
}
