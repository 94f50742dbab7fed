package ecosystem

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	streamsGroup = "count-and-join" // the application.id in streams/CountAndJoin.java
	// The count has two subtopologies and the join has one. All but the first half of the count have state.
	activeTasks, statefulTasks = 3 * partitions, 2 * partitions
)

// testStreamsGroup runs streams/CountAndJoin.java with group.protocol=streams, so the brokers create its internal
// topics and assign its tasks. After the kills a second instance joins, gets standby tasks, and takes over from the first.
func testStreamsGroup(ctx context.Context, e *environment) error {
	if err := e.cluster.setGroupConfig(ctx, streamsGroup, "streams.num.standby.replicas", "1"); err != nil {
		return err
	}
	s, err := e.runCountAndJoin(ctx, "first", "group.protocol=streams", "application.server=first:1")
	if err != nil {
		return err
	}
	if err := e.awaitTasks(ctx, 1, 0); err != nil {
		return err
	}
	if _, err := e.startCountAndJoin("second", "group.protocol=streams", "application.server=second:1"); err != nil {
		return err
	}
	if err := e.awaitTasks(ctx, 2, statefulTasks); err != nil {
		return err
	}
	if err := errors.Join(e.awaitHosts(ctx, "first", "[first, second]"), e.awaitHosts(ctx, "second", "[first, second]")); err != nil {
		return err
	}
	if err := s.runSteps(ctx, 50); err != nil {
		return err
	}
	if err := s.app.Kill(); err != nil {
		return err
	}
	e.logf("killed the first instance")
	if err := s.runSteps(ctx, 50); err != nil {
		return err
	}
	return errors.Join(e.awaitTasks(ctx, 1, 0), e.awaitHosts(ctx, "second", "[second]"))
}

// awaitTasks waits until the group is stable with all tasks active and the given numbers of members and standby tasks.
func (e *environment) awaitTasks(ctx context.Context, members, standbys int) error {
	const format = "a group in state %s with %d members, %d active tasks and %d standby tasks"
	want := fmt.Sprintf(format, "Stable", members, activeTasks, standbys)
	return e.await(ctx, want, func(ctx context.Context) error {
		req := kmsg.NewPtrStreamsGroupDescribeRequest()
		req.Groups = []string{streamsGroup}
		resp, err := req.RequestWith(ctx, e.cluster.client)
		if err != nil {
			return err
		}
		g, active, standby := resp.Groups[0], 0, 0
		for _, m := range g.Members {
			active, standby = active+countTasks(m.Assignment.ActiveTasks), standby+countTasks(m.Assignment.StandbyTasks)
		}
		if got := fmt.Sprintf(format, g.State, len(g.Members), active, standby); got != want {
			return fmt.Errorf("found %s (error code %d)", got, g.ErrorCode)
		}
		e.logf("found %s", want)
		return nil
	})
}

func countTasks(list []kmsg.TaskIDs) (n int) {
	for _, ids := range list {
		n += len(ids.Partitions)
	}
	return n
}

// awaitHosts waits until an instance would send interactive queries for the word counts to these hosts.
func (e *environment) awaitHosts(ctx context.Context, instance, hosts string) error {
	const prefix = "hosts of the counts: "
	return e.await(ctx, "the "+instance+" instance to know the hosts "+hosts, func(context.Context) error {
		log, err := os.ReadFile(e.path(instance + ".log"))
		if err != nil {
			return err
		}
		reports := strings.Split(string(log), prefix)
		if last, _, _ := strings.Cut(reports[len(reports)-1], "\n"); last != hosts {
			return fmt.Errorf("its last report is %q", last)
		}
		return nil
	})
}
