package cli

import (
	"fmt"
	"slices"

	"millrace/broker/balance"
)

// setReplicas gives the partitions of a topic n replicas. An empty topic means all, including the internal ones. The
// moves are plain reassignments, which Kafka has too, and which need this process no further.
func (s *session) setReplicas(topic string, n int, flags moveFlags) error {
	p, err := s.placement()
	if err != nil {
		return err
	}
	chosen := func(q *balance.Partition) bool { return topic == "" || q.Topic == topic }
	plan, err := balance.SetReplicationFactor(p.Cluster, chosen, n)
	if err != nil {
		return fmt.Errorf("cannot change the replication factor to %d: %w", n, err)
	}
	report := newPlanReport(p, plan)
	s.printPlan(report, flags.dryRun)
	if flags.dryRun {
		return s.finish(report, "planned", dryRunResult)
	}
	subject := "every topic"
	if topic != "" {
		subject = "topic " + topic
	}
	if slices.ContainsFunc(plan, func(m balance.Move) bool { return len(m.To) < len(m.From) }) {
		if err := s.confirm(fmt.Sprintf("delete replicas until %s has %d", subject, n)); err != nil {
			return err
		}
	}
	if err := s.reassign(p, plan); err != nil {
		return err
	}
	if flags.noWait {
		return s.finish(report, "started", noWaitResult)
	}
	if err := s.awaitReassignments("copying", chosen); err != nil {
		return err
	}
	return s.finish(report, "finished", "The replication factor of %s is %d.", subject, n)
}
