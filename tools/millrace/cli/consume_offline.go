package cli

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/admin"
	"millrace/tools/client/records"
)

// leaderWait is how long a consumer waits for a partition's leader before it begins with the other partitions.
const leaderWait = 2 * time.Second

// splitOffline divides the partitions into those that can be read and those that stay without a leader. If none can be read,
// there is nothing to do but wait, and so all count as online.
func (s *session) splitOffline(t admin.Topic, partitions []int32) (online, offline []int32) {
	isOffline := func(p int32) bool { return t.Partitions[p].Leader < 0 }
	ctx, cancel := context.WithTimeout(s.ctx, min(leaderWait, s.timeout))
	defer cancel()
	for slices.ContainsFunc(partitions, isOffline) && records.Pause(ctx) == nil {
		if now, _ := admin.FindTopic(ctx, s.client, t.Name); len(now.Partitions) >= len(t.Partitions) {
			t = now
		}
	}
	online, offline = splitByLeader(t, partitions)
	if len(online) == 0 {
		return offline, nil
	}
	return online, offline
}

// unresolvedOffset leaves it to the client to find a position once the partition has a leader.
func unresolvedOffset(p records.Position) kgo.Offset {
	o := kgo.NewOffset()
	switch p.Kind {
	case records.AtEnd: // the end may have moved by the time that the client finds the leader
		return o.AfterMilli(time.Now().UnixMilli())
	case records.AtTime:
		return o.AfterMilli(p.Value)
	case records.AtOffset:
		return o.At(p.Value)
	case records.BeforeEnd:
		return o.AtEnd().Relative(-p.Value)
	}
	return o.AtStart()
}

// leftOutError means that a consumer has printed all but the partitions that were offline.
type leftOutError struct{ partitions []int32 }

func (e leftOutError) Error() string {
	return "the output lacks " + namedIDs("partition", e.partitions)
}

func (leftOutError) Unwrap() error { return kerr.LeaderNotAvailable }
