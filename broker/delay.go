package broker

import "millrace/broker/queue/delay"

func (b *Broker) newDelayService() *delay.Service {
	return delay.New(delay.Options{
		Image: b.meta.Image, Replicas: b.replicas, NowMs: b.clock.NowMs, Logger: b.log,
		Slots: b.decompressionSlots, IndexBytes: b.memory.Waiting, ChargeRepeats: b.quotas.ChargeRepeats,
	})
}
