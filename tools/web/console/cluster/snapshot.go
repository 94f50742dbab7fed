package cluster

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/metrics/status"
	"millrace/tools/client/display"
	"millrace/tools/client/health"
	"millrace/tools/web/console/ui"
)

// snapshot is the cluster at one moment.
type snapshot struct {
	*health.Report
	Status  *status.Cluster
	Brokers []broker
}

// broker joins what the health report and the broker itself say.
type broker struct {
	health.Broker
	Node  status.Node
	Role  string // in the quorum: controller, voter, or empty
	Disks []disk
}

type disk struct {
	health.Disk
	Activity status.Disk
}

func (d disk) Used() display.Size { return d.Total - d.Free }

// Running reports whether the broker has answered.
func (b broker) Running() bool { return b.State != "down" && b.State != "unreachable" }

// Data returns the size of the broker's replicas.
func (b broker) Data() (sum display.Size) {
	for _, d := range b.Disks {
		sum += max(d.Data, 0)
	}
	return sum
}

// CPUPercent returns how busy the broker keeps the cores that it can use.
func (b broker) CPUPercent() float64 { return 100 * b.Node.Now.CPU / b.Node.UsableCores() }

func newSnapshot(report *health.Report, nodes *status.Cluster) *snapshot {
	s := &snapshot{Report: report, Status: nodes}
	for _, reported := range report.Brokers {
		b := broker{Broker: reported}
		if i := slices.IndexFunc(nodes.Nodes, func(n status.Node) bool { return n.ID == b.ID }); i >= 0 {
			b.Node = nodes.Nodes[i]
		}
		if display.Optional(b.ID) == report.Controller {
			b.Role = "controller"
		} else if slices.ContainsFunc(report.Voters, func(v health.Voter) bool { return v.ID == b.ID }) {
			b.Role = "voter"
		}
		for _, d := range report.Disks {
			if d.Broker == b.ID {
				b.Disks = append(b.Disks, newDisk(d, b.Node.Disks))
			}
		}
		s.Brokers = append(s.Brokers, b)
	}
	return s
}

func newDisk(reported health.Disk, activity []status.Disk) disk {
	d := disk{Disk: reported}
	if i := slices.IndexFunc(activity, func(a status.Disk) bool { return a.Path == d.Path }); i >= 0 {
		d.Activity = activity[i]
	}
	if d.Activity.State == "stalled" {
		d.State = d.Activity.State
	}
	return d
}

const (
	// A report is reused for reuseFactor times as long as its check took, up to maxReportAge. A small cluster is
	// thus checked for every page, and an open page keeps a large one only slightly busy.
	reuseFactor  = 20
	maxReportAge = 10 * time.Second
)

// reportCache keeps recent health reports, because a check reads every partition of every broker. Each caller has
// reports of its own, which list only the topics that it may see.
type reportCache struct {
	mu      sync.Mutex
	entries map[string]cachedReport // by the text of the caller's identity
}

type cachedReport struct {
	report  *health.Report
	brokers string // which brokers answered, and whether this node is ready; a change ends the reuse at once
	expiry  time.Time
}

// handle returns a handler that passes a snapshot to page.
func (c *reportCache) handle(page func(*ui.Request, *snapshot) (ui.Response, error)) func(*ui.Request) (ui.Response, error) {
	return func(r *ui.Request) (ui.Response, error) {
		s, err := c.snapshot(r)
		if err != nil {
			return nil, err
		}
		return page(r, s)
	}
}

func (c *reportCache) snapshot(r *ui.Request) (*snapshot, error) {
	client := r.Client()
	nodes, err := health.FetchStatus(r.Context(), client, status.Query{}) // also checks that the caller may still see a report
	if err != nil {
		return nil, err
	}
	report, err := c.report(r, client, nodes)
	if err != nil {
		return nil, err
	}
	return newSnapshot(report, nodes), nil
}

func (c *reportCache) report(r *ui.Request, client *kgo.Client, nodes *status.Cluster) (*health.Report, error) {
	caller, brokers, start := r.Caller().Key(), fmt.Sprintln(r.Caller().Unready()), time.Now()
	for _, n := range nodes.Nodes {
		brokers += fmt.Sprintln(n.ID, n.Error)
	}
	c.mu.Lock()
	maps.DeleteFunc(c.entries, func(_ string, e cachedReport) bool { return start.After(e.expiry) })
	cached, ok := c.entries[caller]
	c.mu.Unlock()
	if ok && cached.brokers == brokers {
		return cached.report, nil
	}

	report, err := health.Check(r.Briefly(), client)
	if err == nil {
		err = r.Context().Err() // a check that the browser has cancelled shows every broker as unreachable
	}
	if err != nil {
		return nil, err
	}
	report.SetAddresses(r.Caller().ClientAddresses())
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries[caller] = cachedReport{report, brokers, time.Now().Add(min(reuseFactor*time.Since(start), maxReportAge))}
	return report, nil
}
