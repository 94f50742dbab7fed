package config

import (
	"slices"
	"strings"
	"testing"
)

func TestEveryListRefusesAnEmptyItem(t *testing.T) {
	for _, o := range slices.Concat(core.Broker.Options, core.Topic.Options, core.Group.Options, clientMetricsRows) {
		if o.Type != List || o.Verbatim {
			continue
		}
		for _, value := range []string{"a,,b", "a,", " ,a"} {
			if _, err := o.Parse(value); err == nil || !strings.Contains(err.Error(), o.Name+"' values must not be empty") {
				t.Errorf("%s=%s: %v", o.Name, value, err)
			}
		}
	}
	if err := mustLoad(t, nil).ValidateGroup(map[string]string{"streams.rack.aware.assignment.tags": "zone,,rack"}); err == nil {
		t.Error("a group may have an empty tag")
	}
	if _, err := ResolveClientMetrics(map[string]string{"metrics": "a.,,b."}); err == nil {
		t.Error("a subscription may have an empty prefix, which matches all metrics")
	}
}

func TestAListDropsRepeatedItems(t *testing.T) {
	v, err := core.TopicOption("cleanup.policy").Parse("delete, compact,delete")
	if err != nil || Format(v) != "delete,compact" {
		t.Errorf("got %v, %v", v, err)
	}
}

func TestThrottledReplicasMayHaveEmptyItems(t *testing.T) {
	v, err := core.TopicOption(LeaderThrottledReplicas).Parse("0:1,,1:2,")
	if err != nil || !newReplicaSet(v.([]string)).Contains(1, 2) {
		t.Errorf("got %v, %v", v, err)
	}
}
