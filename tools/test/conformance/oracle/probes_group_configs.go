package oracle

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Configs of groups and of client metrics subscriptions.

const clientMetricsResource = kmsg.ConfigResourceType(16)

// groupConfigValues are values to try for each group config, on both sides of its bounds.
var groupConfigValues = [][]string{
	{"consumer.session.timeout.ms", "44999", "45000", "60000", "60001", "x"},
	{"consumer.heartbeat.interval.ms", "4999", "5000", "15000", "15001"},
	{"consumer.assignment.interval.ms", "-2", "-1", "0", "15000", "15001"},
	{"share.session.timeout.ms", "44999", "45000", "60000", "60001"},
	{"share.heartbeat.interval.ms", "4999", "5000", "15000", "15001"},
	{"share.record.lock.duration.ms", "14999", "15000", "60000", "60001"},
	{"share.delivery.count.limit", "1", "2", "10", "11"},
	{"share.partition.max.record.locks", "99", "100", "4000", "4001"},
	{"share.auto.offset.reset", "earliest", "LATEST", "none", "by_duration:PT1H", "by_duration:P1DT2.5S", "by_duration:-PT1H", "by_duration:1h", "by_duration"},
	{"share.isolation.level", "read_committed", "READ_COMMITTED", "x"},
	{"share.renew.acknowledge.enable", "false", "x"},
	{"errors.deadletterqueue.topic.name", "dlq.a", "a", "", "__a", "dlq.a/b"},
	{"errors.deadletterqueue.copy.record.enable", "true", "x"},
	{"streams.session.timeout.ms", "44999", "45000", "60000", "60001"},
	{"streams.heartbeat.interval.ms", "4999", "5000", "15000", "15001"},
	{"streams.num.standby.replicas", "-1", "0", "2", "3"},
	{"streams.initial.rebalance.delay.ms", "-1", "0", "100000"},
	{"streams.task.offset.interval.ms", "14999", "15000"},
	{"streams.num.warmup.replicas", "-1", "0", "20", "21"},
	{"streams.rack.aware.assignment.tags", "", "zone,rack", "zone,,rack", "zone,", "zone,zone"},
	{"no.such.key", "1"},
}

var clientMetricsValues = [][]string{
	{"interval.ms", "99", "100", "3600000", "3600001", "x"},
	{"metrics", "", "*", "a.,b.", "a.,,b.", "a.,a."},
	{"match", "", "client_id=a.*", "client_id=a,client_software_name=b", "client_id=[", "client_id", "client_id=a=b", "unknown=a", "client_id=a,"},
	{"no.such.key", "1"},
}

// validateConfigs records the error code for each value of each config. A row is a name followed by values.
func validateConfigs(r *Run, kind kmsg.ConfigResourceType, rows [][]string) {
	for _, row := range rows {
		for _, value := range row[1:] {
			req := incrementalAlter(kind, r.Name("x"), change{row[0], opSet, &value})
			req.ValidateOnly = true
			resp := send[*kmsg.IncrementalAlterConfigsResponse](r, r.Conn(), row[0], 1, req)
			r.Note(row[0]+"="+value, errorName(resp.Resources[0].ErrorCode))
		}
	}
}

// configLifeCycle sets, replaces and deletes configs of a resource, which is listed only while it has some.
func configLifeCycle(r *Run, kind kmsg.ConfigResourceType, first, second change) {
	name := r.Name("x")
	look := func(label string) {
		r.settled()
		r.askAny(label, 4, describeConfigs(kind, name, first.key, second.key))
		req := &kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{int8(kind)}}
		listed := send[*kmsg.ListConfigResourcesResponse](r, r.Conn(), label, 1, req).ConfigResources
		r.Note(label+" listed", slices.ContainsFunc(listed, func(c kmsg.ListConfigResourcesResponseConfigResource) bool { return c.Name == name }))
	}
	look("before")
	r.askAny("empty name", 1, incrementalAlter(kind, "", first))
	r.askAny("set", 1, incrementalAlter(kind, name, first))
	look("after set")
	r.askAny("replace", 2, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: name, Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: second.key, Value: second.value}},
	}}})
	look("after replace")
	r.askAny("delete", 1, incrementalAlter(kind, name, change{first.key, opDel, nil}, change{second.key, opDel, nil}))
	look("after delete")
}

func groupConfigProbes() []Probe {
	return []Probe{
		{Name: "configs-group-values", Play: func(r *Run) { validateConfigs(r, groupResource, groupConfigValues) }},
		{Name: "configs-group-life-cycle", Rules: configRules, Play: func(r *Run) {
			configLifeCycle(r, groupResource,
				change{"consumer.session.timeout.ms", opSet, new("50000")}, change{"share.auto.offset.reset", opSet, new("earliest")})
		}},
		{Name: "configs-client-metrics-values", Play: func(r *Run) { validateConfigs(r, clientMetricsResource, clientMetricsValues) }},
		// A subscription changes what other probes see in ListConfigResources and GetTelemetrySubscriptions.
		{Name: "configs-client-metrics-life-cycle", Rules: configRules, Alone: true, Play: func(r *Run) {
			configLifeCycle(r, clientMetricsResource, change{"interval.ms", opSet, new("1000")}, change{"metrics", opSet, new("a.,b.")})
			r.askAny("describe empty name", 4, describeConfigs(clientMetricsResource, ""))
		}},
	}
}
