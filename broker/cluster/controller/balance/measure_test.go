package balance_test

import (
	"math"

	"millrace/broker/cluster/controller/balance"
)

// Goal is the distance from the mean, as a fraction of it, within which a balance must leave each broker.
const Goal = 0.1

// Spread is the largest distance of any broker from the mean, as a fraction of the mean.
type Spread struct{ Bytes, Replicas, Leaders float64 }

// SpreadOf measures the brokers that take replicas.
func SpreadOf(c *balance.Cluster) Spread {
	spread := func(figure func(balance.Load) float64) (most float64) {
		values, mean := read(c, figure)
		for _, v := range values {
			if v != mean {
				most = max(most, math.Abs(v-mean)/mean)
			}
		}
		return most
	}
	return Spread{
		spread(bytesOf),
		spread(func(l balance.Load) float64 { return float64(l.Replicas) }),
		spread(func(l balance.Load) float64 { return float64(l.Leaders) }),
	}
}

// LeastBytes returns a lower bound on what any plan must copy to bring every broker's bytes within Goal. It assumes that
// replicas can be split, and ignores racks, disks and the numbers of replicas.
func LeastBytes(c *balance.Cluster) float64 {
	values, mean := read(c, bytesOf)
	var excess, lack float64
	for _, v := range values {
		excess, lack = excess+max(0, v-mean*(1+Goal)), lack+max(0, mean*(1-Goal)-v)
	}
	return max(excess, lack)
}

func bytesOf(l balance.Load) float64 { return float64(l.Bytes) }

func read(c *balance.Cluster, figure func(balance.Load) float64) (values []float64, mean float64) {
	loads := c.Loads()
	for _, b := range c.Brokers {
		if b.TakesReplicas() {
			values, mean = append(values, figure(loads[b.ID])), mean+figure(loads[b.ID])
		}
	}
	return values, mean / float64(len(values))
}
