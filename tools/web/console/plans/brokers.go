package plans

import (
	"fmt"
	"slices"

	"millrace/broker/cluster/controller/balance"
	"millrace/tools/client/display"
	"millrace/tools/client/placement"
	"millrace/tools/web/console/ui"
)

var reassignments = ui.Link{Label: "Reassignments", URL: "/reassignments"}

const replanned = " The controller carries out the moves, and adapts them if sizes change or a broker fails."

func proposeBalance(c call) (*proposal, error) {
	if c.state.Balancing {
		return &proposal{
			Title: "Cancel the balance", Text: "A balance is in progress. If you cancel it, the moves that have started still finish.",
			parent: reassignments, subject: placement.None, done: ui.Redirect{URL: reassignments.URL, Flash: "Cancelled the balance."},
			start: func() error { return placement.SetBalancing(c.ctx, c.client, false) },
		}, nil
	}
	p := &proposal{
		Title: "Balance the cluster", Text: "Even out bytes, replicas and leaders across brokers and disks." + replanned, Report: c.state.PlanBalance(),
		parent: reassignments, subject: placement.All, wholeCluster: true, done: ui.Redirect{URL: reassignments.URL, Flash: "Started the balance."},
		start: func() error { return placement.SetBalancing(c.ctx, c.client, true) },
	}
	for _, b := range c.state.Brokers {
		if !b.TakesReplicas() {
			p.Notes = append(p.Notes, fmt.Sprintf("Broker %d is left out, because its state is %s.", b.ID, placement.StateOf(&b)))
		}
	}
	return p, nil
}

// broker returns the broker in the path, and the link to its page.
func (c call) broker() (balance.Broker, ui.Link, error) {
	b, err := c.state.BrokerNamed(c.PathValue("id"))
	if err != nil {
		return balance.Broker{}, ui.Link{}, ui.NotFound("Broker not found", ui.Sentence(err))
	}
	return *b, ui.Link{Label: fmt.Sprint("Broker ", b.ID), URL: fmt.Sprint("/brokers/", b.ID)}, nil
}

func proposeDrain(c call) (*proposal, error) {
	b, page, err := c.broker()
	if err != nil {
		return nil, err
	}
	if b.Mode == balance.Draining {
		return &proposal{
			Title: fmt.Sprint("Cancel the drain of broker ", b.ID), Text: "The broker stays in the cluster. The replicas that have moved stay where they are.",
			parent: page, subject: placement.None, done: ui.Redirect{URL: "/brokers", Flash: "Cancelled the drain."},
			start: func() error { return placement.SetDraining(c.ctx, c.client, false, b.ID) },
		}, nil
	}
	p := &proposal{
		Title: fmt.Sprint("Drain broker ", b.ID), Danger: true,
		Text:   "Move all its replicas to other brokers, and remove it from the cluster. Its process then exits." + replanned,
		parent: page, subject: placement.All, wholeCluster: true, done: ui.Redirect{URL: reassignments.URL, Flash: fmt.Sprintf("Started to drain broker %d.", b.ID)},
		check: func() error { return placement.CheckNotVoter(c.ctx, c.client, b.ID) },
		start: func() error { return placement.SetDraining(c.ctx, c.client, true, b.ID) },
	}
	if p.Report, err = c.state.PlanDrain(b.ID); err != nil {
		return c.refuse(p, err), nil
	}
	return p, nil
}

func proposeMaintenance(c call) (*proposal, error) {
	b, page, err := c.broker()
	if err != nil {
		return nil, err
	}
	on := b.Mode != balance.Maintenance
	p := &proposal{
		Title: fmt.Sprint("Begin maintenance of broker ", b.ID), Text: "It keeps its replicas in sync, but leads only the partitions that no other broker can.",
		parent: page, subject: func(q *balance.Partition) bool { return q.IsOn(b.ID) },
		done:  ui.Redirect{URL: page.URL, Flash: fmt.Sprintf("Broker %d is in maintenance.", b.ID)},
		start: func() error { return placement.SetMaintenance(c.ctx, c.client, true, b.ID) },
	}
	if b.Mode == balance.Draining {
		return c.refuse(p, fmt.Errorf("broker %d is being drained", b.ID)), nil
	}
	p.Report, p.wholeCluster = c.state.PlanMaintenance(on, b.ID), true
	own := p.Report.Brokers[slices.IndexFunc(p.Report.Brokers, func(x placement.BrokerChange) bool { return x.ID == b.ID })]
	if on && own.After.Leaders > 0 {
		p.Notes = []string{fmt.Sprintf("No other broker can lead %s, so a stop of this one takes those offline.", display.Plural(own.After.Leaders, "partition"))}
	}
	if !on {
		p.Title, p.Text = fmt.Sprint("End maintenance of broker ", b.ID), "It gets back the leaderships of the partitions in which it is in sync."
		p.done.Flash = fmt.Sprintf("Broker %d is out of maintenance.", b.ID)
		p.start = func() error {
			if err := placement.SetMaintenance(c.ctx, c.client, false, b.ID); err != nil {
				return err
			}
			if err := c.state.RestoreLeaders(c.ctx, c.client, placement.Preferring(b.ID)); err != nil {
				p.done.Flash += " Its leaderships return later. " + ui.Sentence(err)
			}
			return nil
		}
	}
	return p, nil
}
