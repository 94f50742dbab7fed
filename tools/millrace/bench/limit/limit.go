// Package limit names what limited a throughput test of `millrace bench`. It has no clock and no I/O.
//
// A lack of CPU lengthens every wait, so it is ruled out first. Otherwise the limit is where the records wait. The share of time
// that a disk is busy would mislead: with group commit, a disk is always busy long before it is the limit.
package limit

import (
	"cmp"
	"fmt"
	"slices"

	"millrace/broker/base/metrics/status"
)

const (
	// LeastSeconds is the length below which a test mostly measures buffers, and may contain no whole sample of the brokers.
	LeastSeconds = 5
	// KeptRate is the share of the requested rate that counts as keeping up.
	KeptRate = 0.9

	// manyWaiting is above the 0.8 threads that were seen to wait for a CPU on a busy machine whose disk was the limit.
	manyWaiting = 1.5

	// The shares of a resource or of the time that the rules compare with.
	nearlyAll = 0.8
	half      = 0.5
	much      = 0.25
)

// Evidence is what the client and the brokers measured during one test.
type Evidence struct {
	Seconds float64 `json:"-"`
	// AtRateCap is set if the test reached the rate that the user asked for.
	AtRateCap bool `json:"-"`
	// Producers is 0 in a test of consumers.
	Producers int `json:"-"`
	// Raw is set if the client sent prepared batches. It has no buffers, and its producers pause while ConsumersBehind.
	Raw             bool `json:"-"`
	ConsumersBehind bool `json:"-"`
	// ConsumersThrottled is set if a quota delayed the consumers of a produce test.
	ConsumersThrottled bool `json:"-"`
	// MachineCPUs is the number of CPUs that the client shares with the Local brokers.
	MachineCPUs int `json:"-"`

	CPU        CPU     `json:"client_cpu"`
	BufferUsed float64 `json:"buffer_used"`   // the mean share of the producers' buffers that unacknowledged records took
	Throttled  float64 `json:"throttled"`     // the delays for quotas, as a share of the time
	WireMBPerS float64 `json:"wire_mb_per_s"` // after compression

	Brokers []Broker `json:"brokers,omitempty"`
	// Missing says why Brokers is incomplete.
	Missing string `json:"missing,omitempty"`
}

// CPU describes one process.
type CPU struct {
	Used    float64 `json:"used_cores"`
	Limit   float64 `json:"limit_cores"`
	Waiting float64 `json:"waiting_threads"` // the mean number that were ready to run, but got no CPU
}

func (c CPU) String() string {
	return fmt.Sprintf("%.2f of %.3g cores, with %.1f threads waiting for a CPU", c.Used, c.Limit, c.Waiting)
}

func (c CPU) exhausted() bool { return c.Used >= nearlyAll*c.Limit }

// contended reports whether other processes took CPU time that this one needed.
func (c CPU) contended() bool { return c.Waiting >= max(manyWaiting, half*c.Used) }

// Broker has the means of one broker. Except for InFlight, they include the load of other clients.
type Broker struct {
	ID     int32  `json:"id"`
	Engine string `json:"engine"`
	CPU    CPU    `json:"cpu"`
	Local  bool   `json:"-"` // on the client's machine
	// InFlight is the number of requests that the client had begun to send, and had no response to.
	InFlight   float64        `json:"in_flight"`
	Phases     status.Latency `json:"phases"` // of Produce or of Fetch
	FlushP99Ms float64        `json:"flush_p99_ms"`
	WriterBusy float64        `json:"writer_busy"`             // the share of the time in which the busiest writer of a log dir was not asleep
	SentMBPerS float64        `json:"sent_mb_per_s"`           // to consumers and followers
	LinkMBPerS float64        `json:"link_mb_per_s,omitempty"` // what the broker could send in the self-test
}

// waiting returns the mean number of requests in a phase, by Little's law.
func (b Broker) waiting(phaseMs float64) float64 { return b.Phases.Requests * phaseMs / 1000 }

// RequestMs returns the mean time of a request in the broker.
func (b Broker) RequestMs() float64 {
	return b.Phases.Queue + b.Phases.Disk + b.Phases.Replication + b.Phases.Send
}

// diskMs also has a value for a broker that leads no partition.
func (b Broker) diskMs() float64 { return cmp.Or(b.Phases.Disk, b.FlushP99Ms) }

// Verdict names a limit.
type Verdict struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
	Advice string `json:"advice,omitempty"`
}

var (
	rateCap      = Verdict{Name: "rate cap", Advice: "Raise --produce-rate, or leave it out."}
	quota        = Verdict{Name: "quota", Advice: "See `millrace quota list`, and raise the quota."}
	clientCPU    = Verdict{Name: "client", Advice: "Run the client on a machine of its own with more CPUs, or on several machines."}
	clientThread = Verdict{Name: "client", Advice: "Raise --clients."}
	brokerCPU    = Verdict{Name: "broker CPU", Advice: "Give the broker more CPUs of its own, or add brokers. See `millrace profile`."}
	sharedCPU    = Verdict{Name: "broker CPU", Advice: "Run the client on a machine of its own, or give this one more CPUs."}
	brokerThread = Verdict{Name: "broker CPU", Advice: "Raise --clients, because one event loop serves each connection."}
	busyWriter   = Verdict{Name: "broker CPU", Advice: "Give the broker more log dirs, because each has one writer. They may share a disk."}
	disk         = Verdict{Name: "disk", Advice: "Use faster or more disks, or --compression. If only flushes are slow, raise --clients."}
	network      = Verdict{Name: "network", Advice: "Use a faster network, or --compression. Over a long distance, raise --clients."}
	consumers    = Verdict{Name: "consumers", Advice: "See the limit of the consume test, or add --consumers=false."}
	tooShort     = Verdict{Name: "unknown", Advice: "Raise --duration and --max-bytes."}
	unclear      = Verdict{Name: "unknown", Advice: "Run `millrace cluster self-test`, and raise --clients."}
)

func (v Verdict) because(format string, args ...any) Verdict {
	v.Reason = fmt.Sprintf(format, args...)
	return v
}

// Judge names the limit, or says why the evidence is not enough.
func (e Evidence) Judge() Verdict {
	switch {
	case e.AtRateCap:
		return rateCap.because("The cluster kept up with --produce-rate.")
	case e.Throttled >= much:
		return quota.because("The brokers told the client to wait for %.0f%% of the time.", 100*e.Throttled)
	case e.Seconds < LeastSeconds:
		return tooShort.because("The test took only %.1f s, which is too short to mean anything.", e.Seconds)
	case e.ConsumersBehind && e.ConsumersThrottled:
		return quota.because("The producers paused, because a quota kept the consumers far behind.")
	case e.CPU.exhausted():
		return clientCPU.because("The client used %v.", e.CPU)
	case e.Missing != "":
		return Verdict{Name: "unknown", Reason: e.Missing}
	}
	busiest := e.highest(func(b Broker) float64 { return b.CPU.Used / b.CPU.Limit })
	delayed := e.highest(func(b Broker) float64 { return b.CPU.Waiting })
	writing := e.highest(func(b Broker) float64 { return b.WriterBusy })
	var local float64 // the cores that brokers used on the client's machine
	for _, b := range e.Brokers {
		if b.Local {
			local += b.CPU.Used
		}
	}
	// On a full machine all processes wait for a CPU, so the one that uses most is the limit.
	full := local > 0 && local+e.CPU.Used >= nearlyAll*float64(e.MachineCPUs)
	const shares = "The client and the brokers competed for %d CPUs. The brokers used %.2f, and the client %.2f."
	switch {
	case busiest.CPU.exhausted():
		return brokerCPU.because("Broker %d used %v.", busiest.ID, busiest.CPU)
	case full && local <= e.CPU.Used:
		return clientCPU.because(shares, e.MachineCPUs, local, e.CPU.Used)
	case !full && delayed.CPU.contended() && delayed.CPU.Waiting > e.CPU.Waiting:
		return brokerCPU.because("Broker %d competed with other processes, and got %v.", delayed.ID, delayed.CPU)
	case full || e.CPU.contended() && local > e.CPU.Used:
		return sharedCPU.because(shares, e.MachineCPUs, local, e.CPU.Used)
	case e.CPU.contended():
		return clientCPU.because("The client competed with other processes, and got %v.", e.CPU)
	case writing.WriterBusy >= nearlyAll:
		return busyWriter.because("The writer of a log dir of broker %d was busy for %.0f%% of the time.", writing.ID, 100*writing.WriterBusy)
	case e.ConsumersBehind:
		return consumers.because("The producers paused, because the consumers were far behind.")
	case e.Producers > 0 && !e.Raw && e.BufferUsed < half:
		return clientThread.because("The producers made records too slowly to fill their buffers.")
	}
	return e.judgeWaits(e.highest(func(b Broker) float64 { return b.InFlight }))
}

func (e Evidence) highest(value func(Broker) float64) Broker {
	return slices.MaxFunc(e.Brokers, func(a, b Broker) int { return cmp.Compare(value(a), value(b)) })
}

// judgeWaits follows the requests to the broker for which the client waited most.
func (e Evidence) judgeWaits(b Broker) Verdict {
	p, connections := b.Phases, float64(max(e.Producers, 1))
	// A phase that always holds a request of each connection also delays the requests behind that one.
	dominates := func(phaseMs float64) bool { return b.waiting(phaseMs) >= min(half*b.InFlight, nearlyAll*connections) }
	replicating := p.Replication > p.Disk && dominates(p.Replication)
	inTransit := 1 - b.waiting(p.Queue+p.Disk+p.Replication)/b.InFlight
	traffic := max(b.SentMBPerS, e.WireMBPerS)
	// Much more traffic than in the self-test shows that the self-test did not fill the link.
	linkFull := min(traffic, b.LinkMBPerS) > nearlyAll*max(traffic, b.LinkMBPerS)
	slowest := e.highest(Broker.diskMs)
	switch {
	case b.InFlight < half*connections:
		return clientThread.because("Most of the time, the client had no request in flight.")
	case linkFull && (replicating || inTransit >= half):
		return network.because("It carried %.1f MB/s, and broker %d reached %.1f MB/s in the self-test.", traffic, b.ID, b.LinkMBPerS)
	case replicating && slowest.diskMs() >= half*p.Replication:
		return disk.because("Replication took %.1f ms, and broker %d's disk %.1f ms.", p.Replication, slowest.ID, slowest.diskMs())
	case !replicating && dominates(p.Disk):
		return disk.because("Requests waited %.1f ms for the disk of broker %d.", p.Disk, b.ID)
	case !replicating && dominates(p.Queue) && b.CPU.Used >= nearlyAll:
		return brokerThread.because("Requests waited %.1f ms for an event loop of broker %d.", p.Queue, b.ID)
	case max(e.CPU.Used, b.CPU.Used) >= nearlyAll*connections:
		return unclear.because("Either the network or one busy thread delayed the requests to broker %d.", b.ID)
	case b.Local && b.CPU.Used >= half: // without a network, a request is in transit until the broker reads it
		return unclear.because("Broker %d was slow to read or to replicate requests, but no CPU was used up.", b.ID)
	case replicating:
		return network.because("Requests to broker %d waited %.1f ms for replicas, whose disks and CPUs kept up.", b.ID, p.Replication)
	case inTransit >= half:
		return network.because("Requests spent %.0f%% of their time between the client and broker %d.", 100*inTransit, b.ID)
	}
	return unclear.because("Nothing was used up, and no wait stood out.")
}
