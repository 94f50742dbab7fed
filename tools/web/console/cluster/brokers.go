package cluster

import (
	"fmt"
	"slices"

	"millrace/tools/client/health"
	"millrace/tools/web/console/ui"
)

type brokerList struct {
	*snapshot
	BrokerRows ui.Sorted[broker]
	DiskRows   ui.Sorted[disk]
	VoterRows  ui.Sorted[health.Voter]
	Unhealthy  ui.Sorted[health.Partition]
}

// figure returns the value of a column that is empty for a broker that has not answered.
func (b broker) figure(value any) any { return figure(b.Running() && b.Node.Error == "", value) }

var brokerTable = ui.Table[broker]{
	Name:  "brokers",
	Order: "broker",
	Columns: ui.Columns[broker]{
		"broker":   func(b broker) any { return b.ID },
		"state":    func(b broker) any { return b.State },
		"address":  func(b broker) any { return b.Address },
		"leaders":  func(b broker) any { return b.Leaders },
		"replicas": func(b broker) any { return b.Replicas },
		"data":     func(b broker) any { return b.figure(b.Data()) },
		"in":       func(b broker) any { return b.figure(b.Node.Now.BytesIn) },
		"out":      func(b broker) any { return b.figure(b.Node.Now.BytesOut) },
		"produce":  func(b broker) any { return b.figure(b.Node.Now.Produce.P99) },
		"cpu":      func(b broker) any { return b.figure(b.CPUPercent()) },
	},
}

var diskTable = ui.Table[disk]{
	Name:  "disks",
	Order: "broker",
	Columns: ui.Columns[disk]{
		"broker":  func(d disk) any { return d.Broker },
		"path":    func(d disk) any { return d.Path },
		"state":   func(d disk) any { return d.State },
		"used":    func(d disk) any { return float64(d.Used()) / float64(max(d.Total, 1)) },
		"free":    func(d disk) any { return d.Free },
		"data":    func(d disk) any { return d.Data },
		"written": func(d disk) any { return d.Activity.Written },
		"flush":   func(d disk) any { return d.Activity.FlushP99 },
		"writer":  func(d disk) any { return d.Activity.WriterBusy },
	},
}

var voterTable = ui.Table[health.Voter]{
	Name:  "voters",
	Order: "voter",
	Columns: ui.Columns[health.Voter]{
		"voter": func(v health.Voter) any { return v.ID },
		"role":  func(v health.Voter) any { return v.State },
		"lag":   func(v health.Voter) any { return v.Lag },
	},
}

var partitionTable = ui.Table[health.Partition]{
	Columns: ui.Columns[health.Partition]{
		"topic":     func(p health.Partition) any { return p.Topic },
		"partition": func(p health.Partition) any { return p.Partition },
		"state":     func(p health.Partition) any { return p.State },
		"leader":    func(p health.Partition) any { return p.Leader },
		"replicas":  func(p health.Partition) any { return p.Replicas },
		"in-sync":   func(p health.Partition) any { return p.InSync },
	},
}

func listBrokers(r *ui.Request, s *snapshot) (ui.Response, error) {
	var disks []disk
	for _, b := range s.Brokers {
		disks = append(disks, b.Disks...)
	}
	l := brokerList{snapshot: s, BrokerRows: brokerTable.Sort(r, s.Brokers), DiskRows: diskTable.Sort(r, disks), VoterRows: voterTable.Sort(r, s.Voters)}
	l.Unhealthy.Rows, l.Unhealthy.List = partitionTable.Page(r, s.Attention)
	return ui.Page{Title: "Brokers", View: views.View("brokers.html"), Data: l, Live: []string{"details"}}, nil
}

type brokerPage struct {
	broker
	DiskRows ui.Sorted[disk]
	Period   ui.Period
}

func showBroker(r *ui.Request, s *snapshot) (ui.Response, error) {
	id := r.PathValue("id")
	i := slices.IndexFunc(s.Brokers, func(b broker) bool { return fmt.Sprint(b.ID) == id })
	if i < 0 {
		return nil, unknownBroker(id)
	}
	return ui.Page{
		Title: "Broker " + id, Breadcrumbs: []ui.Link{{Label: "Brokers", URL: "/brokers"}},
		View: views.View("broker.html"), Data: brokerPage{s.Brokers[i], diskTable.Sort(r, s.Brokers[i].Disks), r.Period()}, Live: []string{"summary"},
	}, nil
}

func unknownBroker(id string) error {
	return ui.NotFound("Broker not found", "No broker with the ID "+id+" is registered in this cluster.")
}

// WriterPercent returns how much of the time the log dir's writer was busy.
func (d disk) WriterPercent() float64 { return 100 * d.Activity.WriterBusy }
