package matrix

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// share runs one share group with a member of each client that has a share consumer.
func (m *matrix) share(ctx context.Context) error {
	clients := slices.DeleteFunc(slices.Clone(m.clients), func(c client) bool { return !c.share })
	var names []string
	for _, c := range clients {
		names = append(names, c.name)
	}
	if len(clients) > 0 {
		m.report.cell("share group of "+strings.Join(names, ", "), "accept, release, reject", m.shareQueue(ctx, clients, "queue"))
	}
	return nil
}

func (m *matrix) shareQueue(ctx context.Context, clients []client, name string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cl, err := m.connect()
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := errors.Join(m.shareFromEarliest(ctx, name), m.createTopics(ctx, groupPartitions, name)); err != nil {
		return err
	}
	d := &deliveries{counts: map[position][]int{}}
	var members []*worker
	for _, c := range clients {
		members = append(members, m.startWorker(ctx, c, "share", "", name, d))
	}
	stopLoad := m.startLoad(ctx, name)
	err = awaitReading(members)
	end, loadErr := stopLoad()
	if err := errors.Join(err, loadErr); err != nil {
		return err
	}
	err = awaitWith(members, func() error {
		described, err := kadm.NewClient(cl).DescribeShareGroupOffsets(ctx, name)
		starts := map[int32]int64{}
		described[name].Offsets.Each(func(o kadm.ShareOffset) { starts[o.Partition] = o.StartOffset })
		return errors.Join(err, wantOffsets(starts, end))
	})
	for _, w := range members {
		err = errors.Join(err, w.stop())
	}
	if err != nil {
		return err
	}
	return d.checkShared(end)
}

// checkShared checks that the records that a member released were delivered twice, and all others once.
func (d *deliveries) checkShared(end int64) error {
	for p := range int32(groupPartitions) {
		for offset := range end {
			want := []int{1}
			if offset%10 == 3 {
				want = []int{1, 2}
			}
			if got := slices.Sorted(slices.Values(d.counts[position{p, offset}])); !slices.Equal(got, want) {
				return fmt.Errorf("offset %d of partition %d was read with the delivery counts %v, want %v", offset, p, got, want)
			}
		}
	}
	return nil
}

// shareFromEarliest makes a share group start at the beginning of each partition.
func (m *matrix) shareFromEarliest(ctx context.Context, group string) error {
	cl, err := m.connect()
	if err != nil {
		return err
	}
	defer cl.Close()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return fmt.Errorf("configure group %s: %w", group, err)
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}
