package backup

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"millrace/broker/feature/tier/state"
	"millrace/broker/meta"
	"millrace/net/wait"
)

const pollInterval = 20 * time.Millisecond

// firstHoldMs is how long the queues are held at first. holdMarginMs allows for the difference between the brokers' clocks.
const firstHoldMs, holdMarginMs = 15_000, 1000

// flushPositions uploads the topics that store the positions of groups, and then the queues. Meanwhile a hold keeps the queues from
// deleting finished jobs. So each job is either unfinished and in the backup of its queue, or finished before the other topics are
// uploaded, which then have its dead letter or its result.
//
// A hold expires, because a store that hangs must not fill the disks. The uploads are then repeated with a longer hold.
func (a *attempt) flushPositions(ctx context.Context) (positions []*meta.Topic, _ error) {
	for holdMs := int64(firstHoldMs); ; holdMs = min(2*holdMs, state.MaxHoldMs) {
		a.id, a.flushed, a.total = rand.Text(), map[Partition]Flushed{}, a.Image().PartitionCount
		untilMs, err := a.holdQueues(ctx, holdMs)
		positions = topicsWhere(a.Image(), state.HoldsPositions)
		if err == nil {
			err = a.flush(ctx, positions)
		}
		if err == nil { // a transaction whose offsets the backup has must not lack its records
			err = a.awaitCommits(ctx)
		}
		queues := topicsWhere(a.Image(), deletesFinished)
		if err == nil {
			err = a.flush(ctx, queues)
		}
		held := a.NowMs() < untilMs-holdMarginMs && state.RoundsOf(a.Image()).HoldUntilMs == untilMs
		switch {
		case err != nil || untilMs == 0 && len(queues) == 0:
			return positions, err
		case held:
			return positions, a.Change(ctx, state.Change{Hold: &state.Hold{Number: a.number}})
		}
	}
}

// holdQueues starts a hold, and waits until the leaders of all queues know of it or it has expired. It returns the time at which the
// hold expires, or 0 if the cluster has no queues.
func (a *attempt) holdQueues(ctx context.Context, holdMs int64) (untilMs int64, _ error) {
	if !slices.ContainsFunc(a.Image().Topics(), deletesFinished) {
		return 0, nil
	}
	untilMs = a.NowMs() + holdMs
	if err := a.Change(ctx, state.Change{Hold: &state.Hold{Number: a.number, UntilMs: untilMs}}); err != nil {
		return 0, err
	}
	knows := map[int32]bool{-1: true} // -1 is no leader; the next one learns of the hold before its election
	for _, t := range topicsWhere(a.Image(), deletesFinished) {
		for i := 0; i < len(t.Partitions) && a.NowMs() < untilMs; {
			leader := int32(-1)
			if now := a.Image().TopicByID(t.ID); now != nil {
				leader = now.Partitions[i].Leader
			}
			if !knows[leader] {
				answer, err := a.Flush(ctx, leader, FlushRequest{})
				knows[leader] = err == nil && answer.HoldUntilMs == untilMs
			}
			if knows[leader] {
				i++
			} else if !wait.Sleep(ctx.Done(), pollInterval) {
				return 0, ctx.Err()
			}
		}
	}
	return untilMs, nil
}

// awaitCommits returns when the transactions that are committed by now have all their markers. A client learns of its commit before
// that, and a restore aborts a transaction in each partition that lacks its marker.
func (a *attempt) awaitCommits(ctx context.Context) error {
	awaited := map[int32][]int64{} // the committing producers, for each partition of the transaction log that has answered
	for round := 0; ; round++ {
		im, byLeader, problem := a.Image(), map[int32][]int32{}, ""
		log := im.Topic(meta.TransactionState)
		for i := int32(0); log != nil && int(i) < len(log.Partitions); i++ {
			if producers, answered := awaited[i]; !answered || len(producers) > 0 {
				byLeader[log.Partitions[i].Leader] = append(byLeader[log.Partitions[i].Leader], i)
			}
		}
		switch {
		case len(byLeader) == 0:
			return nil
		case a.isCancelled(im):
			return errCancelled
		case round > 0 && !wait.Sleep(ctx.Done(), min(time.Duration(round)*pollInterval, time.Second)):
			return ctx.Err()
		}
		for leader, partitions := range byLeader {
			var answer FlushAnswer
			if leader >= 0 {
				answer, _ = a.Flush(ctx, leader, FlushRequest{Coordinators: partitions}) // an error leaves it empty
			}
			for _, i := range partitions {
				producers, ok := answer.Committing[i]
				if earlier, answered := awaited[i]; ok && answered {
					producers = slices.DeleteFunc(producers, func(id int64) bool { return !slices.Contains(earlier, id) })
				}
				switch {
				case !ok:
					problem = fmt.Sprintf("partition %d of %s is not available", i, meta.TransactionState)
					continue
				case len(producers) > 0:
					problem = fmt.Sprintf("the commit of producer %d waits for a partition that lacks replicas", producers[0])
				}
				awaited[i] = producers
			}
		}
		if round >= quietRounds {
			a.report(problem)
		}
	}
}

// quietRounds is how often awaitCommits asks, in about a second, before it reports a problem.
const quietRounds = 10
