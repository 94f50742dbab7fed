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
	records []*kgo.Record
	sources []Source // of each record
	bytes   int
}

// Redrive sends back the selected dead letters that the topic has now and that no earlier run has finished.
func Redrive(ctx context.Context, newClient NewClient, req RedriveRequest) (RedriveReport, error) {
	r := &redrive{RedriveRequest: req, report: RedriveReport{Sources: []Sent{}, Unusable: []Unusable{}, DryRun: req.DryRun}}
	r.Count = cmp.Or(r.Count, math.MaxInt64)
	defer r.close()
	bounds, err := r.start(ctx, newClient)
	if err != nil {
		return r.report, err
	}
	for _, partition := range bounds.Partitions {
		if err == nil && !r.report.More {
			err = r.readPartition(ctx, partition, bounds.Ends[partition])
		}
	}
	// The dead letters before one that cannot be sent are still sent. The last step also keeps the offsets from expiring.
	_, unusable := errors.AsType[Unusable](err)
	if _, denied := errors.AsType[*Denial](err); err == nil || unusable || denied {
		err = cmp.Or(r.store(ctx), err)
	}
	if errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch) {
		err = fmt.Errorf("another redrive of topic %s has started, and continues the work: %w", r.Topic, err)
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
	for _, partition := range t.Partitions() {
		p := r.progress[partition]
		r.progress[partition] = p
		if len(p.advance(r.Selection, math.MaxInt64).metadata()) > maxMetadataBytes {
			return records.Range{}, ErrSelections
		}
	}
	return records.ListRange(ctx, r.client, records.OffsetQuery{Topic: r.Topic, Partitions: t.Partitions(), ReadCommitted: true})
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

func (r *redrive) readPartition(ctx context.Context, partition int32, end int64) error {
	next := r.progress[partition].start(r.Selection)
	if next >= end {
		return nil
	}
	opening, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	reader, err := records.Open(opening, r.client, records.Query{Topic: r.Topic, Partitions: []int32{partition}, Committed: records.Offsets{partition: next}})
	if err != nil {
		return err
	}
	defer reader.Close()
	for next < end && !r.report.More {
		reading, cancel := context.WithTimeout(ctx, r.Timeout)
		page, err := reader.Read(reading, records.Limits{Records: stepRecords, Bytes: stepBytes})
		cancel()
		if err == nil && page.Cursor.Next[partition] == next {
			err = fmt.Errorf("read %s-%d: %w", r.Topic, partition, context.DeadlineExceeded)
		}
		if err != nil {
			return err
		}
		next, err = r.takeAll(ctx, page.Records, min(page.Cursor.Next[partition], end))
		r.advance(partition, next)
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *redrive) advance(partition int32, next int64) {
	r.progress[partition] = r.progress[partition].advance(r.Selection, next)
}

// takeAll takes the dead letters below end. It returns the offset of the first one that it has left, or end.
func (r *redrive) takeAll(ctx context.Context, letters []*kgo.Record, end int64) (next int64, err error) {
	for _, letter := range letters {
		if letter.Offset >= end {
			break
		}
		o, invalid := OriginOf(letter)
		wanted := r.Selection.includes(o.Source) && !r.progress[letter.Partition].finished(o.Source, letter.Offset)
		if r.report.More = wanted && r.full() || !r.Until.IsZero() && time.Now().After(r.Until); r.report.More {
			return letter.Offset, nil
		}
		if wanted && invalid != nil {
			err = r.skip(letter, invalid)
		} else if wanted {
			err = r.take(ctx, letter, o)
		}
		if err != nil {
			return letter.Offset, err
		}
	}
	return end, nil
}

func (r *redrive) full() bool {
	return r.report.Sent+int64(len(r.step.records)) >= r.Count || len(r.report.Unusable) >= maxListed || len(r.report.Sources) >= maxListed
}

func (r *redrive) take(ctx context.Context, letter *kgo.Record, o Origin) error {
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
		r.advance(letter.Partition, letter.Offset)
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
	r.step = step{}
	return nil
}
