//go:build linux

package status

import (
	"context"
	"encoding/json"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension"
	"millrace/broker/base/process"
	"millrace/net/wait"
)

// Source is the node that a Recorder samples.
type Source interface {
	// Counters must not block, so that a node with a hung disk still has a history.
	Counters() Counters
	// Lag returns the name and lag of each group that the node coordinates, in a new slice. It must not block.
	Lag() []Group
	// Disks returns the path, state and size of each log dir. It begins with those of Counters, in their order.
	Disks() []Disk
	// Engine names the I/O engines of the log dirs.
	Engine() string
	// HasTopic reports whether a topic exists. It must not block.
	HasTopic(name string) bool
}

// Recorder samples one node and answers the requests for its status.
type Recorder struct {
	Traffic Traffic

	id      int32
	version string
	source  Source
	started time.Time

	mu      sync.Mutex // never taken on an event loop
	httpURL string
	history history
	topics  topicHistories
}

// NewRecorder returns a Recorder that has no samples until Start is called.
func NewRecorder(id int32, version string, source Source) *Recorder {
	return &Recorder{id: id, version: version, source: source, started: time.Now()}
}

// Start takes a sample every Interval until ctx ends.
func (r *Recorder) Start(ctx context.Context, httpURL string) {
	first := r.read()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.httpURL, r.history.last = httpURL, first
	go func() {
		for wait.Sleep(ctx.Done(), time.Until(time.Now().Add(Interval/4).Truncate(Interval).Add(Interval))) { // a short interval would give erratic rates
			r.sample()
		}
	}()
}

func (r *Recorder) read() reading {
	cpu, rssBytes := processUsage()
	return reading{r.source.Counters(), time.Now(), cpu, rssBytes}
}

func (r *Recorder) sample() {
	now := r.read()
	r.mu.Lock()
	defer r.mu.Unlock()
	previous := r.history.last.at
	traffic := r.Traffic.take()
	r.history.record(now, rates(traffic, now.at.Sub(previous).Seconds()))
	r.topics.add(traffic)
	if !now.at.Truncate(TopicInterval).Equal(previous.Truncate(TopicInterval)) {
		r.topics.endInterval(now.at, r.source.HasTopic)
	}
	if !now.at.Truncate(LagInterval).Equal(previous.Truncate(LagInterval)) {
		r.history.recordLag(now.at, r.source.Lag())
	}
}

// Answer responds to a request for the status. visible reports whether the client may describe a topic or a group.
func (r *Recorder) Answer(req *kmsg.DescribeConfigsRequest, visible func(kmsg.ACLResourceType, string) bool) *kmsg.DescribeConfigsResponse {
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceType: NodeRequest.Type, ResourceName: req.Resources[0].ResourceName}}
	var q Query
	if err := json.Unmarshal([]byte(req.Resources[0].ResourceName), &q); err != nil || req.Version < extension.FirstVersion {
		resp.Resources[0].ErrorCode = kerr.InvalidRequest.Code
		return resp
	}
	n := r.report(q)
	n.Topics = slices.DeleteFunc(n.Topics, func(t Topic) bool { return !visible(kmsg.ACLResourceTypeTopic, t.Name) })
	n.Groups = slices.DeleteFunc(n.Groups, func(g Group) bool { return !visible(kmsg.ACLResourceTypeGroup, g.Name) })
	for i := maxGroupHistories; i < len(n.Groups); i++ {
		n.Groups[i].History = nil
	}
	value, _ := json.Marshal(n) // fails only for numbers that are not finite, and no interval is zero
	resp.Resources[0].Configs = []kmsg.DescribeConfigsResponseResourceConfig{{Name: "status", Value: new(string(value)), ReadOnly: true}}
	return resp
}

// Current returns the status without its history.
func (r *Recorder) Current() Node { return r.report(Query{}) }

func (r *Recorder) report(q Query) Node {
	n := Node{ID: r.id, Disks: r.source.Disks()}
	n.Process = Process{
		Version: r.version, UptimeSeconds: int64(time.Since(r.started).Seconds()), Engine: r.source.Engine(),
		Cores: runtime.NumCPU(), CPULimit: process.CPULimit("/"), CPUWait: process.CPUWait("/"),
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	n.HTTPURL = r.httpURL
	r.history.report(&n, q)
	return n
}
