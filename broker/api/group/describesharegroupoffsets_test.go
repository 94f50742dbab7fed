package group

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/share/sharestate"
	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/net/server"
)

// onePosition is the share state of a single partition.
type onePosition struct {
	ShareState
	position sharestate.Position
}

func (s onePosition) Positions(_ []sharestate.Key, _ bool, done func([]sharestate.Position)) {
	done([]sharestate.Position{s.position})
}

func TestAMirrorGetsNoStartOffsetOfAListedGroupFromBeforeAnUncleanElection(t *testing.T) {
	records := metatest.Topic("t", sharedTopic, 1, map[string]string{config.ConsumedGroups: "listed"})
	partition := records[1].(*meta.PartitionRecord)
	partition.LeaderEpoch, partition.UncleanEpoch = 4, 3
	im := metatest.With(t, metatest.Image(t, nil, metatest.FeatureConfigs()), records...)
	for _, tt := range []struct {
		group      string
		mirror     bool
		stateEpoch int32
		want       int64
	}{{"listed", true, 2, -1}, {"listed", true, 3, 10}, {"listed", false, 2, 10}, {"other", true, 2, 10}} {
		s := &Service{opts: Options{
			Image:      func() *meta.Image { return im },
			ShareState: onePosition{position: sharestate.Position{StartOffset: 10, LeaderEpoch: tt.stateEpoch}},
		}}
		req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{
			{GroupID: tt.group, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}}},
		}}
		if tt.mirror {
			AskForConfirmedOffsets(&req.Groups[0].UnknownTags)
		}
		var got describedSharePartition
		s.DescribeShareGroupOffsets(server.Client{}, req, func(resp *kmsg.DescribeShareGroupOffsetsResponse) {
			got = resp.Groups[0].Topics[0].Partitions[0]
		})
		if got.StartOffset != tt.want || (got.ErrorCode != 0) != (tt.want < 0) {
			t.Errorf("%+v: got the start offset %d and the error %d", tt, got.StartOffset, got.ErrorCode)
		}
	}
}

// countedPositions gives each partition its index as the start offset.
type countedPositions struct {
	ShareState
	asked int
}

func (s *countedPositions) Positions(keys []sharestate.Key, _ bool, done func([]sharestate.Position)) {
	s.asked += len(keys)
	var positions []sharestate.Position
	for _, k := range keys {
		positions = append(positions, sharestate.Position{StartOffset: int64(k.Partition)})
	}
	done(positions)
}

func TestARepeatedShareGroupIsLookedUpOnce(t *testing.T) {
	im, state := metatest.With(t, metatest.Image(t, nil, metatest.FeatureConfigs()), metatest.Topic("t", sharedTopic, 2, nil)...),
		&countedPositions{}
	s := &Service{opts: Options{Image: func() *meta.Image { return im }, ShareState: state}}
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: slices.Repeat([]kmsg.DescribeShareGroupOffsetsRequestGroup{
		{GroupID: "g", Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: "t", Partitions: []int32{1, 0}}}},
	}, 100)}
	s.DescribeShareGroupOffsets(server.Client{}, req, func(resp *kmsg.DescribeShareGroupOffsetsResponse) {
		for i := range req.Groups {
			if p := resp.Groups[i].Topics[0].Partitions; p[0].StartOffset != 1 || p[1].StartOffset != 0 {
				t.Fatalf("repetition %d has %+v", i, p)
			}
		}
	})
	if state.asked != 2 {
		t.Errorf("the share coordinator got %d questions about 2 partitions", state.asked)
	}
}
