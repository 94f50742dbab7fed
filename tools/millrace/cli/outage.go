package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/metrics/condition"
	"millrace/tools/client/admin"
	"millrace/tools/client/health"
	"millrace/tools/millrace/platform"
)

// reportsOutages is the annotation of a verb whose own output says that the cluster has no controller, or that partitions are offline.
const reportsOutages = "reports-outages"

// outageWait is how long the lack of a controller must last to be reported. An election takes less.
const outageWait = time.Second

// outageTimeout is the default timeout of reportVerbs if the first broker is not ready.
const outageTimeout = 2 * time.Second

// reportVerbs only read, and are needed most during an outage.
var reportVerbs = []string{"list", "describe", "get", "status", "dead"}

// offlineWarning says which offline partitions a verb reports. The copies of a session share it.
type offlineWarning struct {
	topics []string // those that the arguments name, or nil for all
	noted  atomic.Bool
}

// newOfflineWarning returns nil for the verbs of `cluster`, which repair offline partitions and name them in their plans.
func newOfflineWarning(o operands, cmd *cobra.Command, args []string) *offlineWarning {
	switch {
	case cmd.HasParent() && cmd.Parent().Name() == "cluster":
		return nil
	case o.topics == nil || len(args) == 0 || slices.ContainsFunc(args, isPattern):
		return &offlineWarning{}
	}
	return &offlineWarning{topics: o.topics(args)}
}

// readiness returns why the first broker is not ready, or "" if it is or does not say. It needs no rights.
func (s *session) readiness() (unready string, anyFenced bool) {
	ctx, cancel := context.WithTimeout(s.ctx, 2*outageWait)
	defer cancel()
	seed := admin.Seed(s.client)
	a, err := condition.Ask(ctx, seed, condition.Readiness)
	if err != nil {
		return "", false
	}
	anyFenced = slices.ContainsFunc(a.Cluster.Brokers, func(b kmsg.DescribeClusterResponseBroker) bool { return b.IsFenced })
	switch lasting := condition.Confirm(ctx, seed, condition.Readiness, a, -1, time.Now().Add(outageWait)).Conditions(); {
	case lasting.Has(condition.NoController):
		unready = fmt.Sprintf("broker %d has no controller, which needs a majority of the voters", a.Report.Node)
	case len(lasting) > 0:
		unready = fmt.Sprintf("broker %d is not ready (%s)", a.Report.Node, lasting[0].Kind)
	}
	return unready, anyFenced
}

// offlinePartitions names the partitions without a leader that concern the verb, and the cause. It returns "" if there are none.
func (s *session) offlinePartitions() string {
	ctx, cancel := context.WithTimeout(s.ctx, 2*outageWait)
	defer cancel()
	offline := health.FindOffline(ctx, admin.Seed(s.client))
	if s.offline != nil && s.offline.topics != nil {
		offline = offline.Affecting(s.offline.topics...)
	}
	return offline.String()
}

// outage returns the likely cause of a request that has failed or timed out, or "".
func (s *session) outage() string {
	if unready, _ := s.readiness(); unready != "" {
		return unready
	}
	return s.offlinePartitions()
}

// noteOutage warns before a verb waits in vain, or shows what a broker last knew. It reports whether the first broker is ready.
func (s *session) noteOutage() (ready bool) {
	unready, anyFenced := s.readiness()
	if unready != "" {
		s.notef("WARNING: %s. Requests may fail, and what it reports may be out of date. See `millrace cluster status`.", unready)
	} else if anyFenced { // otherwise the metadata of all topics is not worth fetching
		s.noteOffline()
	}
	return unready == ""
}

// noteOffline warns of offline partitions, at most once for each run of a verb.
func (s *session) noteOffline() {
	if s.offline == nil || s.offline.noted.Load() {
		return
	}
	if offline := s.offlinePartitions(); offline != "" && !s.offline.noted.Swap(true) {
		s.notef("WARNING: %s. Reads and writes fail there, and figures may be missing. See `millrace cluster status`.", offline)
	}
}

// stalledError is a wait that has ended without a known cause.
type stalledError struct{ what, advice string }

func (e *stalledError) Error() string { return e.what + " (" + e.advice + ")" }

func isClosedConnection(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, platform.ErrConnectionReset)
}
