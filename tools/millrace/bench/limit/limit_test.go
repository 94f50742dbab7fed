//go:build long

package limit

import (
	"strings"
	"testing"

	"millrace/broker/base/metrics/status"
)

func TestTheLimitIsNamed(t *testing.T) {
	// Each case changes a run in which a request to broker 1, called b, takes 50 ms, and spends 3 ms of those in the broker.
	for _, c := range []struct {
		name   string
		change func(e *Evidence, b *Broker)
		want   Verdict
		reason string
	}{
		{"slow link to the client", func(*Evidence, *Broker) {}, network, "94%"},
		{"rate cap", func(e *Evidence, _ *Broker) { e.AtRateCap, e.Missing = true, "Kafka" }, rateCap, ""},
		{"quota", func(e *Evidence, _ *Broker) { e.Throttled, e.Missing = 0.9, "Kafka" }, quota, "90%"},
		{"consumers' quota", func(e *Evidence, _ *Broker) { e.ConsumersBehind, e.ConsumersThrottled = true, true }, quota, "consumers"},
		{"consumers keep up despite a quota", func(e *Evidence, _ *Broker) { e.ConsumersThrottled = true }, network, "94%"},
		{"short", func(e *Evidence, _ *Broker) { e.Seconds, e.CPU.Used = 1, 8 }, tooShort, ""},
		{"no status", func(e *Evidence, _ *Broker) { e.Missing, e.Brokers = "no rights", nil }, Verdict{Name: "unknown"}, "no rights"},
		{"busy client without status", func(e *Evidence, _ *Broker) { e.Missing, e.CPU.Used = "Kafka", 7.5 }, clientCPU, "7.50 of 8"},
		{"client's neighbors", func(e *Evidence, _ *Broker) { e.CPU.Waiting = 2 }, clientCPU, "competed"},
		{"slow generator, busy disk", func(e *Evidence, b *Broker) { e.BufferUsed, b.Phases.Disk = 0.1, 45 }, clientThread, "buffers"},
		{"raw client, busy disk", func(e *Evidence, b *Broker) { e.Raw, e.BufferUsed, b.Phases.Disk = true, 0, 45 }, disk, "broker 1"},
		{"slow consumers", func(e *Evidence, b *Broker) { e.Raw, e.ConsumersBehind, b.InFlight = true, true, 0.2 }, consumers, "paused"},
		{"broker fills the CPUs", func(e *Evidence, b *Broker) { b.Local, b.CPU.Used, e.CPU.Used = true, 4, 3 }, sharedCPU, "4.00"},
		{"client fills the CPUs", func(e *Evidence, b *Broker) { b.Local, b.CPU, e.CPU.Used = true, CPU{3, 8, 5}, 4 }, clientCPU, "4.00"},
		{"client waits behind the broker", func(e *Evidence, b *Broker) { b.Local, b.CPU.Used, e.CPU.Waiting = true, 4, 2 }, sharedCPU, ""},
		{"client's cgroup", func(e *Evidence, b *Broker) { b.Local, b.CPU.Used, e.CPU.Limit = true, 7, 0.2 }, clientCPU, "of 0.2"},
		{"shared machine, busy disk", func(_ *Evidence, b *Broker) { b.Local, b.CPU.Used, b.Phases.Disk = true, 4, 45 }, disk, "broker 1"},
		{"no network to blame", func(_ *Evidence, b *Broker) { b.Local, b.CPU.Used = true, 0.6 }, unclear, "slow to read"},
		{"two busy machines", func(e *Evidence, b *Broker) { b.CPU.Used, e.CPU.Used, b.Phases.Disk = 4, 4, 45 }, disk, "broker 1"},
		{"slow compression", func(e *Evidence, b *Broker) { b.InFlight, e.Brokers[1].InFlight = 0.2, 0.2 }, clientThread, "in flight"},
		{"CPU quota delays the disk", func(_ *Evidence, b *Broker) { b.CPU.Limit, b.Phases.Disk = 0.2, 45 }, brokerCPU, "0.20 of 0.2"},
		{"follower's neighbors", func(e *Evidence, _ *Broker) { e.Brokers[1].CPU.Waiting = 2 }, brokerCPU, "Broker 2"},
		{"one event loop", func(_ *Evidence, b *Broker) { b.CPU.Used, b.Phases.Queue = 1.1, 40 }, brokerThread, ""},
		{"one writer", func(_ *Evidence, b *Broker) { b.WriterBusy, b.Phases.Disk = 0.95, 45 }, busyWriter, "95%"},
		{"leader's disk", func(_ *Evidence, b *Broker) { b.Phases.Disk = 45 }, disk, "broker 1"},
		{"backpressure fills the socket", func(_ *Evidence, b *Broker) { b.Phases.Disk = 9.5 }, disk, "broker 1"},
		{"cold reads", func(e *Evidence, b *Broker) { e.Producers, e.BufferUsed, b.Phases.Disk = 0, 0, 45 }, disk, "broker 1"},
		{"follower's disk", func(e *Evidence, b *Broker) { b.Phases.Replication, e.Brokers[1].Phases.Disk = 45, 40 }, disk, "broker 2"},
		{"slow link to a follower", func(_ *Evidence, b *Broker) { b.Phases.Replication = 45 }, network, "replicas"},
		{"link or thread", func(e *Evidence, _ *Broker) { e.CPU.Used = 2 }, unclear, "Either"},
		{"the self-test decides", func(e *Evidence, b *Broker) { e.CPU.Used, b.LinkMBPerS = 2, 110 }, network, "110.0 MB/s"},
		{"the self-test was too low", func(e *Evidence, b *Broker) { e.CPU.Used, b.LinkMBPerS = 2, 50 }, unclear, "Either"},
		{"unexplained queue", func(_ *Evidence, b *Broker) { b.Phases.Queue = 40 }, unclear, "Nothing"},
	} {
		idle, phases := CPU{Used: 0.2, Limit: 8}, status.Latency{Requests: 100, Queue: 1, Disk: 1, Replication: 1}
		e := Evidence{Seconds: 20, Producers: 1, MachineCPUs: 8, CPU: idle, BufferUsed: 1, WireMBPerS: 100, Brokers: []Broker{
			{ID: 1, CPU: idle, InFlight: 5, Phases: phases}, {ID: 2, CPU: idle, InFlight: 1, Phases: phases},
		}}
		c.change(&e, &e.Brokers[0])
		if v := e.Judge(); v.Name != c.want.Name || v.Advice != c.want.Advice || !strings.Contains(v.Reason, c.reason) {
			t.Errorf("%s: the verdict is %+v", c.name, v)
		}
	}
}
