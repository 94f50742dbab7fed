package matrix

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// migration moves a group of each client from the classic to the consumer protocol and back, one member at a time and under load.
func (m *matrix) migration(ctx context.Context) error {
	m.eachClient(func(c client) {
		if c.consumerProtocol {
			again, err := m.migrate(ctx, c, "migrate-"+slug(c.name))
			m.report.cell("migration "+c.name, fmt.Sprintf("classic to consumer and back, %d read again", again), err)
		}
	})
	return nil
}

func (m *matrix) migrate(ctx context.Context, c client, name string) (again int, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := m.createTopics(ctx, groupPartitions, name); err != nil {
		return 0, err
	}
	cl, err := m.connect()
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	d := &deliveries{counts: map[position][]int{}}
	stopLoad := m.startLoad(ctx, name)
	start := func(protocol string) *worker { return m.startWorker(ctx, c, "follow", protocol, name, d) }
	members := []*worker{start("classic"), start("classic")}
	settle := func(groupType string) error {
		if err := awaitReading(members); err != nil {
			return err
		}
		return awaitWith(members, func() error { return wantGroupType(ctx, kadm.NewClient(cl), name, groupType) })
	}
	if err := settle("classic"); err != nil {
		return 0, err
	}
	for i, step := range []struct{ protocol, groupType string }{
		{"consumer", "consumer"}, {"consumer", "consumer"}, {"classic", "consumer"}, {"classic", "classic"},
	} {
		if err = members[i%2].stop(); err == nil {
			members[i%2] = start(step.protocol)
			err = settle(step.groupType)
		}
		if err != nil {
			return 0, fmt.Errorf("restart %d, with group.protocol=%s: %w", i+1, step.protocol, err)
		}
	}
	end, err := stopLoad()
	if err != nil {
		return 0, err
	}
	err = awaitWith(members, func() error {
		committed, err := m.committed(ctx, name, name)
		return errors.Join(err, wantOffsets(committed, end))
	})
	if err := errors.Join(err, members[0].stop(), members[1].stop()); err != nil {
		return 0, err
	}
	if want := groupPartitions * int(end); len(d.counts) != want {
		return 0, fmt.Errorf("read %d of %d records", len(d.counts), want)
	}
	for _, counts := range d.counts {
		again += len(counts) - 1
	}
	return again, nil
}

func wantGroupType(ctx context.Context, admin *kadm.Client, group, groupType string) error {
	listed, err := admin.ListGroupsByType(ctx, []string{groupType}, "Stable")
	if err == nil && !slices.Contains(listed.Groups(), group) {
		err = fmt.Errorf("%s is not a stable %s group", group, groupType)
	}
	return err
}

// wantOffsets checks that a group has reached the same offset in all partitions of its topic.
func wantOffsets(offsets map[int32]int64, want int64) error {
	for p := range int32(groupPartitions) {
		if offsets[p] != want {
			return fmt.Errorf("the group's offsets are %v, want %d", offsets, want)
		}
	}
	return nil
}
