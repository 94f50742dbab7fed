package health

import (
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/cluster/controller/balance"
)

// Goals is what the controller's balancer has been asked to do with the whole cluster.
type Goals struct {
	HasBalancer bool // false for Apache Kafka
	Balancing   bool
}

// GoalsRequest asks for the cluster-wide goals, and for a config of the given brokers that only Millrace has.
func GoalsRequest(brokers ...int32) *kmsg.DescribeConfigsRequest {
	req := kmsg.NewPtrDescribeConfigsRequest()
	add := func(name string, keys ...string) {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: name, ConfigNames: keys})
	}
	add("", config.BalanceRequested, config.DrainingBrokers, config.MaintenanceBrokers)
	for _, id := range brokers {
		add(strconv.Itoa(int(id)), config.BalanceAuto)
	}
	return req
}

// ReadGoals reads the responses to GoalsRequest, and sets the modes of the brokers in c.
func ReadGoals(c *balance.Cluster, resources []kmsg.DescribeConfigsResponseResource) (g Goals) {
	var draining []int32
	for _, r := range resources {
		for _, x := range r.Configs {
			switch {
			case x.Value == nil: // Kafka hides the value of a config that it does not know
			case x.Name == config.BalanceAuto:
				g.HasBalancer = true
			case x.Name == config.BalanceRequested:
				g.Balancing = g.Balancing || strings.EqualFold(*x.Value, "true")
			case x.Name == config.MaintenanceBrokers:
				c.SetMode(balance.Maintenance, config.BrokerIDs(*x.Value)...)
			case x.Name == config.DrainingBrokers:
				draining = append(draining, config.BrokerIDs(*x.Value)...)
			}
		}
	}
	c.SetMode(balance.Draining, draining...)
	return g
}

// StateOfMode returns the state of a running broker.
func StateOfMode(m balance.Mode) string {
	return [...]string{balance.Serving: "up", balance.Maintenance: "maintenance", balance.Draining: "draining"}[m]
}
