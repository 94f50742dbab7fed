package matrix

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// viewFilter selects some records in each partition of the data set, and viewed does the same. The large records
// are not among them.
const viewFilter = "h = 'one' OR other = 'x' OR third = 'trois'"

func viewed(r record) bool {
	return anyHeader(r, func(h header) bool { return h.key == "h" || h.key == "other" || h.key == "third" })
}

// views lets every client read a view of each topic of the write phase. The broker thus filters batches in the encoding
// of every client, whereas franz-go writes all those of the phase hidden.
func (m *matrix) views(ctx context.Context) error {
	if m.cluster == nil { // another broker has no views
		return nil
	}
	cl, err := m.connect()
	if err != nil {
		return err
	}
	defer cl.Close()
	sources, counts := map[string]*topic{}, map[string][]int64{}
	for _, t := range m.topics {
		name := "v-" + t.name
		if err := createView(ctx, kadm.NewClient(cl), name, t.name, viewFilter); err != nil {
			return err
		}
		sources[name] = t
		for _, records := range t.partitions {
			counts[name] = append(counts[name], int64(len(viewedOffsets(records))))
		}
	}
	m.eachClient(func(c client) {
		got := map[string]*[topicPartitions][]seen{}
		for name := range sources {
			got[name] = &[topicPartitions][]seen{}
		}
		err := m.consume(ctx, c, "views-"+slug(c.name), counts, consumeOptions{fetchBytes: 8 << 20}, func(topic string, partition int32, s seen) {
			got[topic][partition] = append(got[topic][partition], s)
		})
		var wrong []error
		for name, t := range sources {
			for p, records := range t.partitions {
				if err := compareRecords(c, records, viewedOffsets(records), t.ownTimestamps, got[name][p]); err != nil {
					wrong = append(wrong, fmt.Errorf("%s/%d: %w", name, p, err))
				}
			}
		}
		m.report.cell(c.name+" reads views", fmt.Sprintf("of the topics of %d writers", len(m.writers)), errors.Join(err, errors.Join(wrong[:min(len(wrong), 4)]...)))
	})
	return nil
}

func viewedOffsets(records []record) []int {
	return slices.DeleteFunc(allOffsets(records), func(offset int) bool { return !viewed(records[offset]) })
}
