package audit

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/meta"
)

// partitionOf cuts the name, which may have megabytes and is hashed for each partition.
func partitionOf(topic string, partition int32) meta.TopicPartition {
	return meta.TopicPartition{Topic: cut(topic, maxNameBytes), Partition: partition}
}

func createTopics(table *config.Table, req *kmsg.CreateTopicsRequest, resp *kmsg.CreateTopicsResponse, add func(Resource)) {
	configs := make(map[string]configChanges)
	for _, t := range req.Topics {
		for _, c := range t.Configs {
			configs[t.Topic] = append(configs[t.Topic], configChange{kmsg.IncrementalAlterConfigOpSet, c.Name, c.Value})
		}
	}
	for t := range changedFirst(resp.Topics, func(t kmsg.CreateTopicsResponseTopic) int16 { return t.ErrorCode }) {
		add(take(configs, t.Topic).result(table, kmsg.ConfigResourceTypeTopic, t.Topic, t.ErrorCode))
	}
}

func deleteTopics(_ *kmsg.DeleteTopicsRequest, resp *kmsg.DeleteTopicsResponse, add func(Resource)) {
	for _, t := range resp.Topics {
		add(result(topic, *cmp.Or(t.Topic, new(meta.ID(t.TopicID).String())), t.ErrorCode, ""))
	}
}

func createPartitions(req *kmsg.CreatePartitionsRequest, resp *kmsg.CreatePartitionsResponse, add func(Resource)) {
	counts := requested[string]{}
	for _, t := range req.Topics {
		counts.add(t.Topic, "partitions=%d", t.Count)
	}
	for _, t := range resp.Topics {
		add(result(topic, t.Topic, t.ErrorCode, "%s", counts.take(t.Topic, t.ErrorCode)))
	}
}

func deleteRecords(req *kmsg.DeleteRecordsRequest, resp *kmsg.DeleteRecordsResponse, add func(Resource)) {
	offsets := requested[meta.TopicPartition]{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			offsets.add(partitionOf(t.Topic, p.Partition), "before=%d", p.Offset)
		}
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				add(result(topic, t.Topic, 0, "partition=%d start_offset=%d", p.Partition, p.LowWatermark))
			} else {
				add(result(topic, t.Topic, p.ErrorCode, "partition=%d %s", p.Partition, offsets.take(partitionOf(t.Topic, p.Partition), p.ErrorCode)))
			}
		}
	}
}

func electLeaders(_ *kmsg.ElectLeadersRequest, resp *kmsg.ElectLeadersResponse, add func(Resource)) {
	if resp.ErrorCode != 0 {
		add(result(cluster, "", resp.ErrorCode, ""))
		return
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			add(result(topic, t.Topic, p.ErrorCode, "partition=%d", p.Partition))
		}
	}
}

func alterAssignments(req *kmsg.AlterPartitionAssignmentsRequest, resp *kmsg.AlterPartitionAssignmentsResponse, add func(Resource)) {
	if resp.ErrorCode != 0 {
		add(result(cluster, "", resp.ErrorCode, ""))
		return
	}
	replicas := requested[meta.TopicPartition]{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			replicas.add(partitionOf(t.Topic, p.Partition), "replicas=%v", p.Replicas)
		}
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			add(result(topic, t.Topic, p.ErrorCode, "partition=%d %s", p.Partition, replicas.take(partitionOf(t.Topic, p.Partition), p.ErrorCode)))
		}
	}
}

// alterLogDirs names each log dir once for a partition, because a request can repeat a partition in four bytes.
func alterLogDirs(req *kmsg.AlterReplicaLogDirsRequest, resp *kmsg.AlterReplicaLogDirsResponse, add func(Resource)) {
	dirs := make(map[meta.TopicPartition][]string)
	for _, d := range req.Dirs {
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				key := partitionOf(t.Topic, p)
				dirs[key] = append(dirs[key], cut(d.Dir, maxNameBytes))
			}
		}
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			key := partitionOf(t.Topic, p.Partition)
			asked := dirs[key]
			if tookEffect(p.ErrorCode) {
				delete(dirs, key)
				slices.Sort(asked)
				asked = slices.Compact(asked)
			} else {
				asked = asked[:min(len(asked), 1)]
			}
			add(result(topic, t.Topic, p.ErrorCode, "partition=%d dir=%s", p.Partition, strings.Join(asked, " or ")))
		}
	}
}

// writeMarkers describes an operator's abort of a transaction. Coordinators do not send their markers as clients.
func writeMarkers(_ *kmsg.WriteTxnMarkersRequest, resp *kmsg.WriteTxnMarkersResponse, add func(Resource)) {
	for _, m := range resp.Markers {
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				add(result(topic, t.Topic, p.ErrorCode, "partition=%d producer_id=%d", p.Partition, m.ProducerID))
			}
		}
	}
}
