package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/tools/client/records"
)

const (
	// A step has at most stepRecords and stepBytes, or one larger record.
	stepRecords = 1000
	stepBytes   = 256 << 10
	// maxListed bounds the sources and the skipped dead letters of a RedriveReport.
	maxListed = 1000
	// copySearchTime bounds finishCopies.
	copySearchTime = 2 * time.Second
)

// ErrSelections is the error for a selection whose progress cannot be stored beside that of the earlier ones.
var ErrSelections = errors.New("the progress of so many different selections cannot be stored; send all dead letters back once")

// RedriveRequest says which dead letters to send back.
type RedriveRequest struct {
	Topic     string // of the dead letters
	Selection Source
	Count     int64 // the most records to send; 0 for no limit
	Skip      bool  // finish the Unusable dead letters without sending them
	DryRun    bool
	// Letters, if not empty, limits the run to these dead letters.
	Letters []Place
	// Discard finishes the Letters without sending them.
	Discard bool
	// Timeout bounds each request with its retries.
	Timeout time.Duration
	// Until, if not zero, is the time after which no further dead letter is taken.
	Until time.Time
}

// NewClient returns a new client that acts as the caller, with further options.
type NewClient func(...kgo.Opt) (*kgo.Client, error)

// redrive is one run of Redrive.
type redrive struct {
	RedriveRequest
	report   RedriveReport
	client   *kgo.Client
	writer   *writer // nil in a dry run
	sources  sources
	progress map[int32]progress // includes step
	step     step
}

// step has what is not stored yet.
type step struct {
	records   []*kgo.Record
	sources   []Source // of each record
	bytes     int
	discarded int64
}

// Redrive sends back the selected dead letters that the topic has now and that no earlier run has finished.
func Redrive(ctx context.Context, newClient NewClient, req RedriveRequest) (RedriveReport, error) {
	r := &redrive{RedriveRequest: req, report: RedriveReport{Sources: []Sent{}, Unusable: []Unusable{}, DryRun: req.DryRun}}
	if err := req.Check(); err != nil {
		return r.report, err
	}
	r.Count = cmp.Or(r.Count, math.MaxInt64)
	defer r.close()
	bounds, err := r.start(ctx, newClient)
	if err != nil {
		return r.report, err
	}
	if len(r.Letters) > 0 {
		err = r.takeNamed(ctx, bounds)
	} else {
		err = r.takeAll(ctx, bounds)
	}
	// The dead letters before one that cannot be sent are still sent. The last step also keeps the offsets from expiring.
	_, unusable := errors.AsType[Unusable](err)
	if _, denied := errors.AsType[*Denial](err); err == nil || unusable || denied {
		err = cmp.Or(r.store(ctx), err)
	}
	if errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch) {
		err = fmt.Errorf("another redrive of topic %s has started; repeat this one for what is left afterwards: %w", r.Topic, err)
	}
	return r.report, err
}

func (r *redrive) close() {
	if r.client != nil {
		r.client.Close()
	}
	if r.writer != nil {
		r.writer.client.Close()
	}
}

func (r *redrive) start(ctx context.Context, newClient NewClient) (_ records.Range, err error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	if r.client, err = newClient(); err != nil {
		return records.Range{}, err
	}
	r.sources = sources{client: r.client, deadLetters: r.Topic, writable: map[string]records.Topic{}, unreadable: map[string]error{}}
	t, err := records.LookUpFor(ctx, r.client, r.Topic, kmsg.ACLOperationRead)
	if err != nil {
		return records.Range{}, asDenial(err, "read", "topic", r.Topic)
	}
	if err := r.resume(ctx, newClient, t); err != nil {
		return records.Range{}, asDenial(err, "read", "group", RedriveGroup(r.Topic))
	}
	bounds, err := records.ListRange(ctx, r.client, records.OffsetQuery{Topic: r.Topic, Partitions: t.Partitions(), ReadCommitted: true})
	skipDeleted(r.progress, bounds)
	return bounds, err
}

// resume reads the progress, after it has fenced a run that could still change it.
func (r *redrive) resume(ctx context.Context, newClient NewClient, t records.Topic) (err error) {
	if !r.DryRun {
		if err := checkCommit(ctx, r.client, r.Topic); err != nil {
			return fmt.Errorf("store the progress in group %s: %w", RedriveGroup(r.Topic), err)
		}
		w, err := newWriter(ctx, newClient, t)
		if err != nil {
			return err
		}
		r.writer, r.report.Transactional = w, w.transactional
	}
	r.progress, err = readProgress(ctx, r.client, r.Topic)
	return err
}

func (r *redrive) scan(partition int32, maxBytes int64) letterScan {
	return letterScan{r.client, r.Topic, partition, r.Timeout, maxBytes}
}

// takeAll takes the selected dead letters, up to a limit of the request.
func (r *redrive) takeAll(ctx context.Context, bounds records.Range) error {
	for _, p := range r.progress {
		if !p.advance(r.Selection, math.MaxInt64).fits() {
			return ErrSelections
		}
	}
	for _, partition := range bounds.Partitions {
		if err := r.takePartition(ctx, partition, bounds.Ends[partition]); err != nil || r.report.More {
			return err
		}
	}
	return nil
}

func (r *redrive) takePartition(ctx context.Context, partition int32, end int64) error {
	taken := recentLetters{}
	next, err := r.scan(partition, 0).each(ctx, r.progress[partition].start(r.Selection), end, func(letter *kgo.Record) (bool, error) {
		if r.report.More = r.late(); r.report.More || !r.wants(letter) {
			return !r.report.More, nil
		}
		id := identityOf(letter)
		if !taken.hasCopy(id, letter.Offset) {
			if r.report.More = r.full(); r.report.More {
				return false, nil
			}
			r.advance(partition, letter.Offset) // for the step that take may store
			if err := r.take(ctx, letter); err != nil {
				return false, err
			}
		}
		taken.add(id, letter.Offset)
		return true, nil
	})
	r.advance(partition, next)
	if _, unusable := errors.AsType[Unusable](err); len(taken) > 0 && !r.DryRun && (r.report.More || unusable) {
		r.finishCopies(ctx, Place{partition, next}, end, taken)
	}
	return err
}

// finishCopies finishes the copies of taken dead letters that lie beyond the place where a run stops. A failure only means
// that a later run sends a copy, so it does not keep the step from being stored.
func (r *redrive) finishCopies(ctx context.Context, stop Place, end int64, taken recentLetters) {
	ctx, cancel := context.WithTimeout(ctx, copySearchTime)
	defer cancel()
	_, _ = r.scan(stop.Partition, copySearchBytes).each(ctx, stop.Offset, min(stop.Offset+copyDistance, end), func(letter *kgo.Record) (bool, error) {
		if !taken.hasCopy(identityOf(letter), letter.Offset) {
			return true, nil
		}
		p := r.progress[stop.Partition].finish(letter.Offset)
		if !p.fits() {
			return false, nil
		}
		r.progress[stop.Partition] = p
		return true, nil
	})
}

func (r *redrive) advance(partition int32, next int64) {
	r.progress[partition] = r.progress[partition].advance(r.Selection, next)
}

// wants reports whether a dead letter is selected and unfinished.
func (r *redrive) wants(letter *kgo.Record) bool {
	o, _ := OriginOf(letter)
	return r.Selection.includes(o.Source) && !r.progress[letter.Partition].finished(o.Source, letter.Offset)
}

func (r *redrive) late() bool { return !r.Until.IsZero() && time.Now().After(r.Until) }

func (r *redrive) full() bool {
	return r.report.Sent+int64(len(r.step.records)) >= r.Count || len(r.report.Unusable) >= maxListed || len(r.report.Sources) >= maxListed
}

// take adds a dead letter to the step, after storing that step if it is full. The progress must not include the dead letter yet.
func (r *redrive) take(ctx context.Context, letter *kgo.Record) error {
	o, err := OriginOf(letter)
	if err != nil {
		return r.skip(letter, err)
	}
	reading, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	record, err := r.sources.restore(reading, letter, o)
	if _, ok := errors.AsType[obstacle](err); ok {
		return r.skip(letter, err)
	} else if err != nil {
		return err
	}
	size := records.SizeOf(record)
	if n := len(r.step.records); n == stepRecords || n > 0 && r.step.bytes+size > stepBytes {
		if err := r.store(ctx); err != nil {
			return err
		}
	}
	r.step.records, r.step.sources, r.step.bytes = append(r.step.records, record), append(r.step.sources, o.Source), r.step.bytes+size
	return nil
}

func (r *redrive) skip(letter *kgo.Record, reason error) error {
	u := Unusable{letter.Partition, letter.Offset, reason.Error()}
	if !r.Skip {
		return u
	}
	r.report.Unusable = append(r.report.Unusable, u)
	return nil
}

// store writes the step and adds it to the report.
func (r *redrive) store(ctx context.Context) error {
	if r.writer != nil {
		ctx, cancel := context.WithTimeout(ctx, r.Timeout)
		defer cancel()
		if err := r.writer.write(ctx, r.step.records, r.progress); err != nil {
			return err
		}
	}
	for _, s := range r.step.sources {
		r.report.count(s)
	}
	r.report.Discarded += r.step.discarded
	r.step = step{}
	return nil
}
