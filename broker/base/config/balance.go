package config

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// The configs that hold the operator's goals for the cluster. All nodes must agree on them, so only the cluster-wide
// dynamic default counts.
const (
	BalanceRequested   = "cluster.balance.requested"
	DrainingBrokers    = "cluster.draining.brokers"
	MaintenanceBrokers = "cluster.maintenance.brokers"
)

// BalanceAuto is the config that turns automatic balancing on.
const BalanceAuto = "cluster.balance.auto"

var balanceTable = []Option{
	{Name: BalanceAuto, Type: Boolean, Default: "false", Dynamic: ClusterWide,
		Doc: "Whether the controller balances the cluster whenever a broker or disk is more than 15 % from the mean. Millrace only."},
	{Name: "cluster.balance.auto.interval.ms", Type: Long, Default: "60000", Bounds: AtLeast(100), Dynamic: ClusterWide,
		Doc: "The interval between the checks of cluster.balance.auto. Millrace only."},
	{Name: "cluster.balance.broker.wait.ms", Type: Long, Default: "30000", Bounds: AtLeast(1000), Dynamic: ClusterWide,
		Doc: "How long a balance or drain waits for a broker that is down before it plans without that broker. Millrace only."},
	{Name: "cluster.balance.max.moves.per.broker", Type: Int, Default: "8", Bounds: AtLeast(1), Dynamic: ClusterWide,
		Doc: "The most partitions that a balance or drain copies to or from one broker at a time. Millrace only."},
	{Name: BalanceRequested, Type: Boolean, Default: "false", Dynamic: ClusterWide,
		Doc: "Set cluster-wide by millrace cluster balance, and deleted by the controller when it is done. No effect in a config file. Millrace only."},
	{Name: DrainingBrokers, Type: List, Default: "", Bounds: brokerIDs, Dynamic: ClusterWide,
		Doc: "The brokers to empty and unregister. Set cluster-wide by millrace cluster drain. No effect in a config file. Millrace only."},
	{Name: MaintenanceBrokers, Type: List, Default: "", Bounds: brokerIDs, Dynamic: ClusterWide,
		Doc: "The brokers that lead only what no other can. Set cluster-wide by millrace cluster maintenance. No effect in a config file. Millrace only."},
}

// Balance holds the goals and limits for moving replicas and leaderships.
type Balance struct {
	Requested, Auto          bool
	Draining, Maintenance    []int32
	AutoInterval, BrokerWait time.Duration
	MaxMovesPerBroker        int
}

// AvoidsLeadership reports whether a broker should lead only the partitions that no other broker can.
func (b *Balance) AvoidsLeadership(broker int32) bool {
	return slices.Contains(b.Maintenance, broker) || slices.Contains(b.Draining, broker)
}

func (b *Broker) fillBalance() {
	b.Balance = Balance{
		Requested:         strings.EqualFold(strings.TrimSpace(b.clusterDefault[BalanceRequested]), "true"),
		Draining:          BrokerIDs(b.clusterDefault[DrainingBrokers]),
		Maintenance:       BrokerIDs(b.clusterDefault[MaintenanceBrokers]),
		Auto:              b.boolean(BalanceAuto),
		AutoInterval:      b.duration("cluster.balance.auto.interval.ms", time.Millisecond),
		BrokerWait:        b.duration("cluster.balance.broker.wait.ms", time.Millisecond),
		MaxMovesPerBroker: int(b.num("cluster.balance.max.moves.per.broker")),
	}
}

// BrokerIDs returns the IDs in the value of a config that lists brokers.
func BrokerIDs(value string) (ids []int32) {
	for text := range strings.SplitSeq(value, ",") {
		if id, err := strconv.ParseUint(strings.TrimSpace(text), 10, 31); err == nil {
			ids = append(ids, int32(id))
		}
	}
	return ids
}

func brokerIDs(o *Option, v any) error {
	for _, text := range v.([]string) {
		if len(BrokerIDs(text)) == 0 {
			return refuse(o, v, "must be a list of broker IDs")
		}
	}
	return nil
}
