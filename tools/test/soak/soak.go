package soak

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
	"millrace/tools/test/rig/history"
)

const (
	eventsTopic      = "events"
	eventsPartitions = 4
	eventsGroup      = "events-readers"
	producers        = 3

	// retentionBytes is small enough that retention deletes data as well as DeleteRecords, and that a partition's
	// contents are replaced within a minute.
	retentionBytes = 2 << 20

	// settle bounds each wait while the producers are paused.
	settle = 2 * time.Minute
	// deleteRecordsEvery is how often records are deleted from the front of a partition.
	deleteRecordsEvery = 5 * time.Second
)

var (
	eventsPace   = rig.Pace{Every: 20 * time.Millisecond, Burst: 10, ValueBytes: 2048}
	eventsConfig = map[string]*string{
		"segment.bytes":   kadm.StringPtr("1048576"),
		"retention.bytes": kadm.StringPtr(strconv.Itoa(retentionBytes)),
	}
)

// settings shorten the intervals of background work, so that minutes cover what normally takes days.
var settings = []string{
	"log.slab.bytes=16777216",
	"log.cache.bytes=16777216",
	"log.retention.check.interval.ms=2000",
	"log.segment.delete.delay.ms=1000",
	"log.cleaner.backoff.ms=2000",
	"log.scrub.interval.ms=5000",
}

// soak is the state of a run.
type soak struct {
	o     *options
	data  string
	rng   *rand.Rand
	found *rig.Findings

	broker  *rig.Broker
	lives   []life
	samples []sample
	tsv     *os.File
	begin   time.Time
	stops   struct{ kills, shutdowns int }
	starts  rig.Restarts
	checks  rig.Restarts // how long the full checks took

	history   *history.History
	producers []*rig.Producer
	consumer  *rig.Consumer
	keyed     *keyed
	records   int // in the compacted topic when it was last read
	churn     *churn
	trimmer   *trimmer
}

func newSoak(o *options, dir string) (*soak, error) {
	data := filepath.Join(dir, "data")
	s := &soak{
		o: o, data: data, rng: rand.New(rand.NewPCG(o.Seed, 0)), found: &rig.Findings{}, begin: time.Now(),
		broker:  o.NewBroker(data, dir, settings...),
		history: history.New(),
		churn:   &churn{addr: o.Listen, deleted: map[string]bool{}},
		trimmer: newTrimmer(o.Listen),
	}
	s.lives = plan(time.Duration(o.minutes*float64(time.Minute)), s.rng)
	for id := range producers {
		p, err := rig.NewProducer(o.Listen, eventsTopic, int32(id), o.Seed, s.history)
		if err != nil {
			return nil, err
		}
		p.Pace = eventsPace
		s.producers = append(s.producers, p)
	}
	var err error
	if s.consumer, err = rig.NewConsumer(o.Listen, eventsTopic, eventsGroup, s.history, s.found); err != nil {
		return nil, err
	}
	if s.keyed, err = newKeyed(o.Listen); err != nil {
		return nil, err
	}
	if s.tsv, err = os.Create(filepath.Join(dir, "samples.tsv")); err != nil {
		return nil, err
	}
	_, err = io.WriteString(s.tsv, tsvHeader)
	return s, err
}

// run executes the planned lives. Violations are collected in found; an error means that a step failed.
func (s *soak) run(ctx context.Context) error {
	defer s.broker.Kill()
	defer s.tsv.Close()
	if _, err := s.broker.StartServing(ctx, "", 0); err != nil {
		return err
	}
	err := errors.Join(rig.CreateTopic(ctx, s.o.Listen, eventsTopic, eventsPartitions, eventsConfig),
		rig.CreateTopic(ctx, s.o.Listen, keyedTopic, keyedPartitions, keyedConfig))
	if err != nil {
		return s.broker.Explain(err)
	}
	all, stop := context.WithCancel(ctx)
	defer stop()
	go s.consumer.Run(all)
	var others sync.WaitGroup
	others.Go(func() { s.churn.run(all) })
	others.Go(func() { s.trimmer.run(all) })
	for i, l := range s.lives {
		if err := s.live(ctx, i, l); err != nil {
			return s.broker.Explain(fmt.Errorf("life %d of %d: %w", i+1, len(s.lives), err))
		}
		if len(s.found.List()) > 0 {
			return nil // later violations would obscure the first
		}
	}
	settled, cancel := context.WithTimeout(ctx, settle)
	defer cancel()
	err = s.catchUp(settled)
	stop()
	others.Wait()
	s.consumer.Close()
	return s.broker.Explain(errors.Join(err, s.churn.gone(settled, s.data)))
}

// catchUp waits until the group has read, and so checked, every record.
func (s *soak) catchUp(ctx context.Context) error {
	return rig.WithAdmin(s.o.Listen, func(adm *kadm.Client) error {
		ends, err := rig.EndOffsets(ctx, adm, eventsTopic)
		if err != nil {
			return err
		}
		return s.consumer.CatchUp(ctx, adm, ends)
	})
}

// live runs one broker process for its planned time, stops it and starts the next one.
func (s *soak) live(ctx context.Context, i int, l life) error {
	stop := s.produce(ctx)
	err := s.watch(ctx, i, l.d)
	if err == nil && l.long {
		stop()
		err = s.check(ctx)
		stop = s.produce(ctx)
		if err == nil {
			err = s.runBriefly(ctx)
		}
	}
	if err == nil {
		err = s.end(ctx, l)
	}
	stop()
	if err != nil {
		return err
	}
	if l.long {
		fmt.Printf("%v: life %d of %d is over, %d records in the compacted topic\n",
			time.Since(s.begin).Round(time.Second), i+1, len(s.lives), s.records)
	}
	if err := s.checkAfterRestart(ctx); err != nil {
		return err
	}
	// Check now, while the producers are paused and before retention deletes the records written just before the stop.
	return s.check(ctx)
}

// runBriefly lets the producers run briefly, so that the broker is stopped under load.
func (s *soak) runBriefly(ctx context.Context) error { return s.broker.StayAlive(ctx, time.Second) }

// produce starts the producers; stop waits until they have stopped sending.
func (s *soak) produce(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, p := range s.producers {
		running.Go(func() { p.Run(ctx, eventsPartitions) })
	}
	running.Go(func() { s.keyed.run(ctx) })
	return func() { cancel(); running.Wait() }
}

// sampleEvery returns the sampling interval: one second in short runs, up to five in long ones.
func (s *soak) sampleEvery() time.Duration {
	return max(time.Second, min(5*time.Second, time.Duration(s.o.minutes*float64(time.Minute)/900)))
}

// watch takes samples for d.
func (s *soak) watch(ctx context.Context, i int, d time.Duration) error {
	for until := time.Now().Add(d); time.Now().Before(until); {
		if err := s.broker.StayAlive(ctx, min(s.sampleEvery(), time.Until(until))); err != nil {
			return err
		}
		x, err := take(ctx, s.broker, s.data)
		if err != nil {
			return fmt.Errorf("take a sample: %w", err)
		}
		if x.corrupt > 0 {
			return fmt.Errorf("the broker reports %d corrupt ranges", x.corrupt)
		}
		x.life = i
		s.samples = append(s.samples, x)
		if _, err := s.tsv.WriteString(x.tsv(s.begin)); err != nil {
			return err
		}
	}
	return nil
}

// end stops the broker as the plan says while the clients keep running, and starts it again.
func (s *soak) end(ctx context.Context, l life) error {
	if l.kill {
		s.stops.kills++
		if err := s.broker.Kill(); err != nil {
			return err
		}
	} else {
		s.stops.shutdowns++
		ctx, cancel := context.WithTimeout(ctx, settle)
		defer cancel()
		if err := s.broker.Stop(ctx); err != nil {
			return err
		}
	}
	took, err := s.broker.StartServing(ctx, eventsTopic, eventsPartitions)
	s.starts = append(s.starts, took)
	return err
}

// checkAfterRestart does the checks that need no full read.
func (s *soak) checkAfterRestart(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settle)
	defer cancel()
	var failed error
	for _, p := range s.producers {
		failed = errors.Join(failed, p.Failure())
	}
	if failed != nil {
		return failed
	}
	deleted := s.trimmer.answered()
	return rig.WithAdmin(s.o.Listen, func(adm *kadm.Client) error {
		starts, err := rig.StartOffsets(ctx, adm, eventsTopic)
		if err != nil {
			return err
		}
		for p, start := range starts {
			if start < deleted[p] {
				s.found.Add(history.Violation{Kind: history.WentBack, Partition: p,
					Text: fmt.Sprintf("the log starts at %d, but DeleteRecords returned %d", start, deleted[p])})
			}
		}
		_, err = s.consumer.Observe(ctx, adm, eventsPartitions)
		return err
	})
}

// check reads and verifies both topics. The producers must be paused.
func (s *soak) check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settle)
	defer cancel()
	defer func(begin time.Time) { s.checks = append(s.checks, time.Since(begin)) }(time.Now())
	for _, p := range s.producers {
		if err := p.Flush(ctx); err != nil {
			return err
		}
	}
	if err := s.keyed.flush(ctx); err != nil {
		return err
	}
	s.trimmer.pause()
	defer s.trimmer.resume()
	for p := range int32(eventsPartitions) {
		if err := s.checkPartition(ctx, p); err != nil {
			return err
		}
	}
	var err error
	s.records, err = s.keyed.check(ctx, s.o.Listen, s.found)
	return err
}

// checkPartition reads one partition of events. Retention may move its start meanwhile; then it is read again.
func (s *soak) checkPartition(ctx context.Context, p int32) error {
	return rig.WithAdmin(s.o.Listen, func(adm *kadm.Client) error {
		ends, err := rig.EndOffsets(ctx, adm, eventsTopic)
		if err != nil {
			return err
		}
		for {
			before, err := rig.StartOffsets(ctx, adm, eventsTopic)
			if err != nil {
				return err
			}
			var failed error
			var read batchBytes
			vs := s.history.Check(p, before[p], rig.ReadBack(ctx, s.o.Listen, eventsTopic, p, before[p], ends[p], &failed, kgo.WithHooks(&read)))
			if failed != nil {
				return failed
			}
			vs = append(vs, judgeFront(p, before[p], s.trimmer.askedFor(p), read.n.Load())...)
			after, err := rig.StartOffsets(ctx, adm, eventsTopic)
			if err != nil {
				return err
			}
			if after[p] == before[p] || len(vs) == 0 {
				s.found.Add(vs...)
				s.history.Trim(p, before[p])
				return nil
			}
		}
	})
}

// flat checks the samples for resource growth.
func (s *soak) flat(out io.Writer) error {
	var long []int
	for i, l := range s.lives {
		if l.long && len(s.samples) > 0 && i <= s.samples[len(s.samples)-1].life {
			long = append(long, i)
		}
	}
	if len(long) == 0 {
		return errors.New("no samples from a long-running broker process")
	}
	w := bufio.NewWriter(out)
	defer w.Flush()
	return judge(s.samples, long, w)
}

// report prints what was done.
func (s *soak) report(took time.Duration) {
	sent, acked, _ := s.history.Counts()
	fmt.Printf("%v: %d kills, %d clean shutdowns, start to serving median %v, max %v; %d full checks, median %v, max %v\n",
		took.Round(time.Second), s.stops.kills, s.stops.shutdowns,
		s.starts.Median().Round(time.Millisecond), s.starts.Max().Round(time.Millisecond),
		len(s.checks), s.checks.Median().Round(time.Millisecond), s.checks.Max().Round(time.Millisecond))
	fmt.Printf("%d records sent, %d acknowledged, %d consumed; %d topics created and deleted; records deleted %d times\n",
		sent, acked, s.consumer.Records(), s.churn.count(), s.trimmer.count())
}
