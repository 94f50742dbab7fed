package cli

import (
	"fmt"
	"slices"
	"time"

	"millrace/broker/cluster/controller/balance"
	"millrace/tools/client/placement"
)

// metadataLag is how long a broker may take to show that a move has ended.
const metadataLag = 3 * time.Second

// setReplicas gives the partitions of a topic n replicas. An empty topic means all, including the internal ones. The
// moves are plain reassignments, which Kafka has too, and which need this process no further.
func (s *session) setReplicas(topic string, n int) error {
	p, err := s.placement()
	if err != nil {
		return err
	}
	chosen := placement.Select(topic)
	report, err := p.PlanReplicas(chosen, n)
	if err != nil {
		return err
	}
	s.printPlan(report, false)
	if s.dryRun {
		return s.finish(report, "planned", dryRunResult)
	}
	subject := "every topic"
	if topic != "" {
		subject = "topic " + topic
	}
	if report.DeletesReplicas() {
		if err := s.confirm(fmt.Sprintf("delete replicas until %s has %d", subject, n)); err != nil {
			return err
		}
	}
	if err := p.Start(s.ctx, s.client, report.Plan); err != nil {
		return err
	}
	if s.noWait {
		return s.finish(report, "started", noWaitResult)
	}
	if err := s.awaitReassignments("copying", chosen); err != nil {
		return err
	}
	if err := s.checkReplicas(chosen, n); err != nil {
		return err
	}
	return s.finish(report, "finished", "The replication factor of %s is %d.", subject, n)
}

// checkReplicas fails unless the chosen partitions have n replicas. A move also ends when it is cancelled or replaced.
func (s *session) checkReplicas(chosen func(*balance.Partition) bool, n int) error {
	began, other := time.Now(), -1
	p, err := s.awaitPlacement(func(p *placement.State) bool {
		other = slices.IndexFunc(p.Partitions, func(q balance.Partition) bool { return chosen(&q) && len(q.Replicas) != n })
		return other < 0 || time.Since(began) > metadataLag
	})
	if err != nil || other < 0 {
		return err
	}
	q := &p.Partitions[other]
	return fmt.Errorf("%s has %s, because it is new or its move was cancelled or replaced; run this command again", q, plural(len(q.Replicas), "replica"))
}
