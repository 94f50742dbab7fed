package audit

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

func deleteGroups(_ *kmsg.DeleteGroupsRequest, resp *kmsg.DeleteGroupsResponse, add func(Resource)) {
	for _, g := range resp.Groups {
		add(result(group, g.Group, g.ErrorCode, ""))
	}
}

func deleteOffsets(req *kmsg.OffsetDeleteRequest, resp *kmsg.OffsetDeleteResponse, add func(Resource)) {
	if resp.ErrorCode != 0 {
		add(result(group, req.Group, resp.ErrorCode, ""))
		return
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			add(result(group, req.Group, p.ErrorCode, "topic=%.256s partition=%d", t.Topic, p.Partition))
		}
	}
}

func alterShareOffsets(req *kmsg.AlterShareGroupOffsetsRequest, resp *kmsg.AlterShareGroupOffsetsResponse, add func(Resource)) {
	if resp.ErrorCode != 0 {
		add(result(group, req.GroupID, resp.ErrorCode, ""))
		return
	}
	offsets := requested[meta.TopicPartition]{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			offsets.add(partitionOf(t.Topic, p.Partition), "start_offset=%d", p.StartOffset)
		}
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			offset := offsets.take(partitionOf(t.Topic, p.Partition), p.ErrorCode)
			add(result(group, req.GroupID, p.ErrorCode, "topic=%.256s partition=%d %s", t.Topic, p.Partition, offset))
		}
	}
}

func deleteShareOffsets(req *kmsg.DeleteShareGroupOffsetsRequest, resp *kmsg.DeleteShareGroupOffsetsResponse, add func(Resource)) {
	if resp.ErrorCode != 0 {
		add(result(group, req.GroupID, resp.ErrorCode, ""))
		return
	}
	for _, t := range resp.Topics {
		add(result(group, req.GroupID, t.ErrorCode, "topic=%.256s", t.Topic))
	}
}
