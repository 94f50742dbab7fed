package matrix

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/test/rig"
)

// hiddenTailWait is how long the clients stay at the hidden end of the partitions while their fetches are counted.
const hiddenTailWait = 2 * time.Second

// hidden lets all clients read topics with hidden records. They do so at the same time: when each has read up to the
// hidden end of every partition, one more visible record follows.
func (m *matrix) hidden(ctx context.Context) error {
	if m.cluster == nil { // another broker hides nothing
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*programLimit)
	defer cancel()
	cl, err := m.connect()
	if err != nil {
		return err
	}
	defer cl.Close()
	admin := kadm.NewClient(cl)
	var topics []*hiddenTopic
	for _, h := range hidings {
		for _, codec := range allCodecs {
			t := newHiddenTopic(m, h, codec)
			defer t.close()
			topics = append(topics, t)
		}
	}
	if err := rig.Together(topics, func(t *hiddenTopic) error { return t.create(ctx, admin) }); err != nil {
		return err
	}
	var readers []*hiddenReader
	for _, c := range m.clients {
		r, err := m.startHiddenReader(ctx, admin, c, topics)
		if err != nil {
			return err
		}
		readers = append(readers, r)
	}
	behind, cancel := context.WithTimeout(ctx, programLimit/2)
	defer cancel()
	for _, r := range readers {
		select {
		case <-r.atTail:
		case <-r.ended:
		case <-behind.Done():
			r.late = errors.New("it has not read up to the hidden end by itself")
		}
	}
	detail, err := m.checkIdleFetches(len(topics) * len(hiddenLayouts))
	m.report.cell("clients wait at a hidden end", detail, err)
	err = rig.Together(topics, func(t *hiddenTopic) (err error) {
		for p := range t.partitions {
			err = errors.Join(err, t.write(ctx, int32(p), "r"))
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, r := range readers {
		<-r.ended
		m.report.cell(r.name+" skips hidden records", fmt.Sprintf("delay, ttl and view with %d codecs", len(allCodecs)), r.check(topics))
	}
	return nil
}

// hiddenReader is a client's program that reads the topics of the phase.
type hiddenReader struct {
	client
	// atTail is closed when the program has read as many records as were visible at its start.
	atTail chan struct{}
	late   error
	// got and err may be read when ended is closed.
	ended chan struct{}
	got   map[string]map[int32][]seen
	err   error
}

func (m *matrix) startHiddenReader(ctx context.Context, admin *kadm.Client, c client, topics []*hiddenTopic) (*hiddenReader, error) {
	r := &hiddenReader{client: c, atTail: make(chan struct{}), ended: make(chan struct{}), got: map[string]map[int32][]seen{}}
	o, counts, beforeTail := consumeOptions{fetchBytes: compactedFetchBytes, readCommitted: true}, map[string][]int64{}, 0
	for _, t := range topics {
		r.got[t.read] = map[int32][]seen{}
		for i, p := range t.partitions {
			_, offsets := p.expected(c)
			counts[t.read], beforeTail = append(counts[t.read], int64(len(offsets)+1)), beforeTail+len(offsets)
			o.starts.AddOffset(t.read, int32(i), p.start, -1)
		}
	}
	group := "hidden-" + slug(c.name)
	if err := admin.CommitAllOffsets(ctx, group, o.starts); err != nil {
		return nil, fmt.Errorf("commit the start offsets of %s: %w", group, err)
	}
	go func() {
		defer close(r.ended)
		r.err = m.consume(ctx, c, group, counts, o, func(topic string, partition int32, s seen) {
			r.got[topic][partition] = append(r.got[topic][partition], s)
			if beforeTail--; beforeTail == 0 {
				close(r.atTail)
			}
		})
	}()
	return r, nil
}

// check returns the program's failure and the first partitions that it has read wrongly.
func (r *hiddenReader) check(topics []*hiddenTopic) error {
	var wrong []error
	for _, t := range topics {
		for i, p := range t.partitions {
			records, offsets := p.expected(r.client)
			got := r.got[t.read][int32(i)]
			if err := compareRecords(r.client, records, offsets, false, got); err != nil {
				var read []int64
				for _, s := range got {
					read = append(read, s.offset)
				}
				wrong = append(wrong, fmt.Errorf("%s/%d: read the offsets %v, want %v: %w", t.read, i, read, offsets, err))
			}
		}
	}
	return errors.Join(r.late, r.err, errors.Join(wrong[:min(len(wrong), 4)]...))
}

// checkIdleFetches fails if the nodes get more fetches than clients send whose fetches all wait for their full time. A
// client that fetches again at once sends hundreds in a second. Use --only to find out which client it is.
func (m *matrix) checkIdleFetches(partitions int) (detail string, err error) {
	began := time.Now()
	before, beforeErr := m.countFetches()
	time.Sleep(hiddenTailWait)
	after, err := m.countFetches()
	// kafka-go has a fetch of one second for each partition. The other clients and the followers have one for each node,
	// of at least 100 ms.
	seconds := time.Since(began).Seconds()
	limit := int(float64(partitions)*(seconds+2) + float64((len(m.clients)+m.nodes)*m.nodes)*(10*seconds+1))
	if err = errors.Join(beforeErr, err); err == nil && after-before > limit {
		err = fmt.Errorf("want at most %d fetches", limit)
	}
	return fmt.Sprintf("%d fetches in %.1f s", after-before, seconds), err
}

var fetchCount = regexp.MustCompile(`(?m)^millrace_request_duration_seconds_count\{api="Fetch"\} (\S+)$`)

// countFetches returns the number of Fetch requests that the nodes have served.
func (m *matrix) countFetches() (total int, err error) {
	pages, err := m.metricsPages()
	if err != nil {
		return 0, err
	}
	counters := fetchCount.FindAllStringSubmatch(pages, -1)
	if counters == nil {
		return 0, errors.New("the metrics have no count of Fetch requests")
	}
	for _, counter := range counters {
		n, err := strconv.ParseFloat(counter[1], 64)
		if err != nil {
			return 0, err
		}
		total += int(n)
	}
	return total, nil
}
