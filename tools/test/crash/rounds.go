package crash

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

const (
	// topic receives the producers' records. Its segments are small, so that kills interrupt rolls and recovery finds
	// several sealed segments.
	topic        = "crash"
	groupID      = "crash"
	segmentBytes = "4194304"

	// In one of every killedAgain rounds, the broker is killed a second time, at most recoveringMax into its startup.
	killedAgain   = 4
	recoveringMax = 150 * time.Millisecond

	// diskMiB is the size of the disk of --fs, whose image is sparse.
	diskMiB = 16 << 10

	// settle bounds each wait for the broker or the clients to catch up.
	settle = time.Minute
)

// rounds is the state of one run of kills.
type rounds struct {
	o         *options
	broker    *rig.Broker
	disk      *rig.Disk // nil without --fs
	rng       *rand.Rand
	history   *history.History
	found     *rig.Findings
	producers []*rig.Producer
	consumer  *rig.Consumer
	restarts  rig.Restarts
}

// runRounds kills the broker o.rounds times. Violations are collected in the result; an error means that a step failed.
func runRounds(ctx context.Context, o *options, dir string) (*rounds, error) {
	r := &rounds{
		o: o, broker: o.broker(dir), rng: rand.New(rand.NewPCG(o.Seed, 0)),
		history: history.New(), found: &rig.Findings{},
	}
	if o.fileSystem != "" {
		r.disk = &rig.Disk{FileSystem: o.fileSystem, Root: filepath.Join(dir, "data"), Image: filepath.Join(dir, "image")}
		if err := r.disk.Create(diskMiB); err != nil {
			return r, err
		}
		defer r.disk.Unmount(ctx)
	}
	defer r.broker.Kill()
	if _, err := r.broker.StartServing(ctx, "", 0); err != nil {
		return r, err
	}
	if err := rig.CreateTopic(ctx, o.Listen, topic, o.partitions, map[string]*string{"segment.bytes": kadm.StringPtr(segmentBytes)}); err != nil {
		return r, r.broker.Explain(err)
	}
	stop, err := r.startClients(ctx)
	if err != nil {
		return r, err
	}
	defer stop()
	go r.consumer.Run(ctx)
	// A new group takes seconds to form, which is longer than a round. Without this wait it would read nothing until
	// the last round has ended.
	if err := r.consumer.AwaitReading(ctx, settle); err != nil {
		return r, r.broker.Explain(err)
	}
	for round := 1; round <= o.rounds; round++ {
		if err := r.round(ctx, round); err != nil {
			return r, fmt.Errorf("round %d: %w", round, err)
		}
		if vs := r.found.List(); len(vs) > 0 {
			break // later violations would obscure the first
		}
	}
	return r, r.finish(ctx, stop)
}

// startClients starts the producers and the group; stop ends the producers' goroutines
// and may be called twice.
func (r *rounds) startClients(ctx context.Context) (stop func(), err error) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for id := range r.o.producers {
		p, err := rig.NewProducer(r.o.Listen, topic, int32(id), r.o.Seed, r.history)
		if err != nil {
			cancel()
			return nil, err
		}
		r.producers = append(r.producers, p)
		running.Go(func() { p.Run(ctx, r.o.partitions) })
	}
	if r.consumer, err = rig.NewConsumer(r.o.Listen, topic, groupID, r.history, r.found); err != nil {
		cancel()
		return nil, err
	}
	return func() { cancel(); running.Wait() }, nil
}

// round runs the broker for a random time, kills it, restarts it and does the checks that need no full read.
func (r *rounds) round(ctx context.Context, n int) error {
	alive := r.o.minAlive + time.Duration(r.rng.Int64N(int64(r.o.maxAlive-r.o.minAlive)+1))
	if err := r.broker.StayAlive(ctx, alive); err != nil {
		return err
	}
	powerLoss := r.disk != nil && n%2 == 0
	if err := r.kill(ctx, powerLoss); err != nil {
		return err
	}
	details := ""
	if powerLoss {
		details = " with a power loss"
	}
	if r.rng.IntN(killedAgain) == 0 {
		recovering := time.Duration(r.rng.Int64N(int64(recoveringMax)))
		details += fmt.Sprintf(", killed again %v into the start", recovering.Round(time.Millisecond))
		if err := r.killWhileStarting(ctx, recovering, powerLoss); err != nil {
			return err
		}
	}
	acked := make([]int64, r.o.partitions) // these offsets must survive the restart
	for p := range acked {
		acked[p] = r.history.AcknowledgedEnd(int32(p))
	}
	took, err := r.broker.StartServing(ctx, topic, r.o.partitions)
	if err != nil {
		return err
	}
	r.restarts = append(r.restarts, took)
	fmt.Printf("round %d: killed after %v%s, serving again after %v\n", n, alive.Round(time.Millisecond), details, took.Round(time.Millisecond))
	return r.checkAfterRestart(ctx, acked)
}

func (r *rounds) killWhileStarting(ctx context.Context, after time.Duration, powerLoss bool) error {
	if err := r.broker.Start(); err != nil {
		return err
	}
	if err := r.broker.StayAlive(ctx, after); err != nil {
		return err
	}
	return r.kill(ctx, powerLoss)
}

func (r *rounds) kill(ctx context.Context, powerLoss bool) error {
	if err := r.broker.Kill(); err != nil || !powerLoss {
		return err
	}
	return errors.Join(r.disk.Fail(), r.disk.Remount(ctx))
}

// checkAfterRestart checks end offsets, committed offsets and that no producer has failed.
func (r *rounds) checkAfterRestart(ctx context.Context, acked []int64) error {
	ctx, cancel := context.WithTimeout(ctx, settle)
	defer cancel()
	err := rig.WithAdmin(r.o.Listen, func(adm *kadm.Client) error {
		ends, err := rig.EndOffsets(ctx, adm, topic)
		if err != nil {
			return err
		}
		for p, end := range ends {
			if end < acked[p] {
				r.found.Add(history.Violation{Kind: history.Lost, Partition: p,
					Text: fmt.Sprintf("the log ends at %d after the restart, but offsets up to %d were acknowledged", end, acked[p]-1)})
			}
		}
		_, err = r.consumer.Observe(ctx, adm, r.o.partitions)
		return err
	})
	for _, p := range r.producers {
		err = errors.Join(err, p.Failure())
	}
	return r.broker.Explain(err)
}

// finish flushes the producers, kills the broker once more, and reads everything.
func (r *rounds) finish(ctx context.Context, stop func()) error {
	stop()
	ctx, cancel := context.WithTimeout(ctx, 3*settle)
	defer cancel()
	for _, p := range r.producers {
		flush, cancel := context.WithTimeout(ctx, settle)
		err := p.Flush(flush)
		cancel()
		if err != nil {
			return r.broker.Explain(fmt.Errorf("after the last round: %w", err))
		}
		p.Close()
	}
	if err := r.broker.Kill(); err != nil {
		return err
	}
	took, err := r.broker.StartServing(ctx, topic, r.o.partitions)
	if err != nil {
		return err
	}
	r.restarts = append(r.restarts, took)
	defer r.consumer.Close()
	return rig.WithAdmin(r.o.Listen, func(adm *kadm.Client) error {
		ends, err := rig.EndOffsets(ctx, adm, topic)
		if err != nil {
			return err
		}
		if err := r.found.CheckTopic(ctx, r.o.Listen, topic, r.history, ends); err != nil {
			return r.broker.Explain(err)
		}
		return r.broker.Explain(r.consumer.CatchUp(ctx, adm, ends))
	})
}
