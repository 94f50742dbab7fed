package config

import (
	"math"
	"time"
)

// Quotas holds the broker configs of client quotas. The quotas themselves are metadata.
type Quotas struct {
	// The bursts say for how long a client may save up an unused quota.
	Burst           time.Duration // quota.burst.ms
	ConnectionBurst time.Duration // quota.window.*
	MutationBurst   time.Duration // controller.quota.window.*
	ConnectionRate  int32         // max.connection.creation.rate; 0: no limit
}

func (b *Broker) fillQuotas() {
	window := func(prefix string) time.Duration {
		return time.Duration(min(b.num(prefix+".num")*b.num(prefix+".size.seconds"), math.MaxInt32)) * time.Second
	}
	b.Quotas = Quotas{
		Burst:           time.Duration(b.num("quota.burst.ms")) * time.Millisecond,
		ConnectionBurst: window("quota.window"),
		MutationBurst:   window("controller.quota.window"),
	}
	if rate := b.num("max.connection.creation.rate"); rate < math.MaxInt32 {
		b.Quotas.ConnectionRate = int32(rate)
	}
}
