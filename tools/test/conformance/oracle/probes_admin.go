package oracle

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeLogDirs, reassignments, elections, and ACLs without an authorizer.

func adminProbes() []Probe {
	rules := []Rule{Keyed("*.Topics", "Topic"), Keyed("*.Partitions", "Partition"), Masked("*.Dir"), Drawn("*.TotalBytes"), Drawn("*.UsableBytes")}
	ask := func(r *Run, label string, version int16, topic string, partitions ...int32) {
		req := kmsg.NewPtrDescribeLogDirsRequest()
		req.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: topic, Partitions: partitions}}
		r.askAny(label, version, req)
	}
	return []Probe{
		{Name: "logdirs-topic", Rules: rules, Play: func(r *Run) {
			topic, _ := r.topic("t", 2)
			r.put(topic, plain(2), plain(3))
			for v := int16(1); v <= 5; v++ {
				ask(r, fmt.Sprint("v", v), v, topic, 0, 1)
			}
			ask(r, "one partition", 4, topic, 1)
			ask(r, "unknown partition", 4, topic, 7)
			ask(r, "unknown topic", 4, r.Name("none"), 0)
			ask(r, "no partitions", 4, topic)
		}},
		{Name: "logdirs-all", Rules: rules, Play: func(r *Run) {
			topic, _ := r.topic("t", 1)
			req := kmsg.NewPtrDescribeLogDirsRequest()
			req.Topics = nil
			resp := send[*kmsg.DescribeLogDirsResponse](r, r.Conn(), "answer", 4, req)
			r.Note("error", errorName(resp.ErrorCode))
			for _, d := range resp.Dirs {
				for _, t := range d.Topics {
					if strings.HasPrefix(t.Topic, topic) {
						r.Note("has", t.Topic)
					}
				}
			}
			req.Topics = []kmsg.DescribeLogDirsRequestTopic{}
			r.askAny("empty list", 4, req)
		}},
		{Name: "acls-without-authorizer", Play: func(r *Run) {
			filter := kmsg.NewDeleteACLsRequestFilter()
			filter.ResourceType, filter.ResourcePatternType, filter.Operation, filter.PermissionType = 1, 1, 1, 1
			create := kmsg.NewCreateACLsRequestCreation()
			create.ResourceType, create.ResourceName, create.Principal, create.Host = 2, r.Name("t"), "User:a", "*"
			create.Operation, create.PermissionType = 3, 3
			for v := int16(1); v <= 3; v++ {
				all := kmsg.NewPtrDescribeACLsRequest()
				all.ResourceType, all.ResourcePatternType, all.Operation, all.PermissionType = 1, 1, 1, 1
				r.askAny(fmt.Sprint("describe v", v), v, all)
				new := kmsg.NewPtrCreateACLsRequest()
				new.Creations = []kmsg.CreateACLsRequestCreation{create, create}
				r.askAny(fmt.Sprint("create v", v), v, new)
				old := kmsg.NewPtrDeleteACLsRequest()
				old.Filters = []kmsg.DeleteACLsRequestFilter{filter}
				r.askAny(fmt.Sprint("delete v", v), v, old)
			}
		}},
		{Name: "reassign", Play: func(r *Run) {
			topic, _ := r.topic("t", 1)
			alter := func(label, topic string, partition int32, replicas []int32) {
				req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
				req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{
					{Topic: topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: partition, Replicas: replicas}}},
				}
				r.askAny(label+" v0", 0, req)
				req.AllowReplicationFactorChange = false
				r.askAny(label+" v1", 1, req)
			}
			alter("unchanged", topic, 0, []int32{1})
			alter("cancel", topic, 0, nil)
			alter("empty", topic, 0, []int32{})
			alter("twice", topic, 0, []int32{1, 1})
			alter("unknown broker", topic, 0, []int32{9})
			alter("unknown partition", topic, 7, []int32{1})
			alter("unknown topic", r.Name("none"), 0, []int32{1})
			list := kmsg.NewPtrListPartitionReassignmentsRequest()
			r.askAny("list all", 0, list)
			list.Topics = []kmsg.ListPartitionReassignmentsRequestTopic{{Topic: topic, Partitions: []int32{0, 7}}, {Topic: r.Name("none"), Partitions: []int32{0}}}
			r.askAny("list some", 0, list)
		}},
		{Name: "elect-leaders", Rules: []Rule{Keyed("*.Topics", "Topic"), Keyed("*.Partitions", "Partition")}, Play: func(r *Run) {
			topic, _ := r.topic("t", 2)
			for v := int16(0); v <= 2; v++ {
				for kind := range int8(2) {
					req := kmsg.NewPtrElectLeadersRequest()
					req.ElectionType = kind
					req.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: []int32{0, 1, 7}}, {Topic: r.Name("none"), Partitions: []int32{0}}}
					r.askAny(fmt.Sprintf("v%d type %d", v, kind), v, req)
				}
			}
			all := kmsg.NewPtrElectLeadersRequest()
			all.Topics = nil
			for _, t := range send[*kmsg.ElectLeadersResponse](r, r.Conn(), "all", 2, all).Topics {
				if t.Topic == topic {
					r.Note("all, partitions told of", len(t.Partitions))
				}
			}
		}},
	}
}
