package plans

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"millrace/broker/cluster/controller/balance"
	"millrace/tools/client/display"
	"millrace/tools/client/placement"
	"millrace/tools/web/console/ui"
)

func proposeReplicas(c call) (*proposal, error) {
	topic := c.PathValue("topic")
	chosen := placement.Select(topic)
	partitions := c.state.Selected(chosen)
	if len(partitions) == 0 {
		return nil, ui.NotFound("Topic not found", "There is no topic "+topic+" that you may describe and that has replicas of its own.")
	}
	p := &proposal{
		Title: "Change the replication factor", AskReplicas: true, Text: "New replicas of " + topic + " go to the emptiest brokers, in new racks where possible.",
		parent: ui.Link{Label: topic, URL: "/topics/" + url.PathEscape(topic) + "/partitions"}, subject: chosen,
	}
	if !c.form.Values.Has("replicas") {
		c.form.Values.Set("replicas", strconv.Itoa(len(partitions[0].Replicas)))
		return p, nil
	}
	n, err := strconv.Atoi(c.form.Get("replicas"))
	if err != nil || n < 1 {
		c.form.Fail("replicas", "Enter a number from 1.")
		return p, nil
	}
	if p.Report, err = c.state.PlanReplicas(chosen, n); err != nil {
		return c.refuse(p, err), nil
	}
	if len(p.Report.Plan) == 0 {
		return p, nil
	}
	if plan := c.previewedMoves(topic, n, len(p.Report.Plan)); plan != nil {
		p.Report = c.state.NewReport(plan, chosen)
	}
	targets := map[int32][]int32{}
	for _, m := range p.Report.Moves {
		targets[m.Partition] = m.To
	}
	moves, err := json.Marshal(targets)
	p.Fields = map[string]string{"replicas": strconv.Itoa(n), "moves": string(moves)}
	if p.Danger = p.Report.DeletesReplicas(); p.Danger {
		p.Notes = []string{fmt.Sprintf("This deletes replicas until each partition has %d.", n)}
	}
	p.start = func() error { return c.state.Start(c.ctx, c.client, p.Report.Plan) }
	p.done = ui.Redirect{URL: reassignments.URL, Flash: fmt.Sprintf("Started to give topic %s %s.", topic, display.Plural(n, "replica"))}
	return p, err
}

// previewedMoves returns the moves that the form has posted, or nil unless those are still possible. A new plan could choose
// other brokers, only because the sizes have changed.
func (c call) previewedMoves(topic string, replicas, count int) balance.Plan {
	var posted map[int32][]int32
	if c.Method != http.MethodPost || json.Unmarshal([]byte(c.form.Get("moves")), &posted) != nil || len(posted) != count {
		return nil
	}
	targets := map[balance.PartitionID][]int32{}
	for index, brokers := range posted {
		if len(brokers) != replicas {
			return nil
		}
		targets[balance.PartitionID{Topic: topic, Index: index}] = brokers
	}
	plan, _ := balance.Assign(c.state.Cluster, targets) // nil after an error
	return plan
}

func proposeCancellation(c call) (*proposal, error) {
	topic, partition := c.form.Get("topic"), c.form.Get("partition")
	chosen := func(q *balance.Partition) bool { return q.Topic == topic && fmt.Sprint(q.Index) == partition }
	moves := c.state.Moves(chosen)
	if len(moves) == 0 {
		return nil, ui.NotFound("No such move", "The partition is not moving. Its move may have finished.")
	}
	m := moves[0]
	p := &proposal{
		Title: fmt.Sprintf("Cancel the move of %s-%d", m.Topic, m.Partition), Fields: map[string]string{"topic": topic, "partition": partition},
		Text:   fmt.Sprintf("It stays on brokers %s instead of moving to %s. The unfinished copies are deleted, and no record is lost.", joinIDs(m.From), joinIDs(m.To)),
		parent: reassignments, subject: chosen, done: ui.Redirect{URL: reassignments.URL, Flash: "Cancelled the move."},
		start: func() error { return c.state.Cancel(c.ctx, c.client, moves) },
	}
	for _, note := range []string{placement.Reorders(moves), c.state.Restarts()} {
		if note != "" {
			p.Notes = append(p.Notes, note)
		}
	}
	return p, nil
}
