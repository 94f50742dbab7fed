package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/client/display"
	"millrace/tools/client/mirroring"
)

const watchInterval = 2 * time.Second

// mirrorStatus is one run of the verb.
type mirrorStatus struct {
	*session
	name       string // empty for all mirrors
	partitions bool
}

func mirrorStatusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "status [MIRROR]",
		Aliases: []string{"describe"},
		Short:   "Show the progress of mirrors, and what keeps them from copying",
		Long: "Show how far a mirror is, its topics, and what keeps it from copying. Without a name, show all mirrors.\n\n" + mirrorLagHelp + "\n\n" +
			"The exit status is 1 if a partition is stopped or failing, or if the mirror has a problem. Warnings do not change it.\n" +
			"--wait returns once the copy lacks nothing, or follows a growing source within two seconds. It gives up if the mirror\n" +
			"is paused or a partition is stopped.",
		Example: "  millrace mirror status move --watch\n  millrace mirror status move --wait && millrace mirror promote move",
		Args:    arguments(0, 1),
	}
	var v mirrorStatus
	var watch, wait bool
	cmd.Flags().BoolVar(&v.partitions, "partitions", false, "list every partition")
	cmd.Flags().BoolVar(&watch, "watch", false, "show the status every two seconds, until interrupted")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the copy has caught up")
	return onlineFor(oneMirror, cmd, func(s *session, args []string) error {
		v.session, v.name = s, strings.Join(args, "")
		if wait || watch {
			return v.follow(watch, wait)
		}
		all, err := v.read()
		if err != nil {
			return err
		}
		return v.finish(all)
	})
}

func (v mirrorStatus) read() ([]mirrors.Mirror, error) {
	if v.name != "" {
		m, err := v.describeMirror(v.name, mirrors.WithPartitions)
		return []mirrors.Mirror{m}, err
	}
	listed, err := request(v.session, mirroring.List, mirrors.OnlySettings)
	all := []mirrors.Mirror{}
	for _, named := range listed {
		m, err := v.describeMirror(named.Name, mirrors.WithPartitions)
		switch {
		case err == nil:
			all = append(all, m)
		case !errors.Is(err, kerr.ResourceNotFound):
			return nil, err
		}
	}
	return all, err
}

func (v mirrorStatus) finish(all []mirrors.Mirror) error {
	if err := v.print(all); err != nil || !slices.ContainsFunc(all, mirroring.NeedsAttention) {
		return err
	}
	return ExitStatus(1)
}

// follow reads the status until it is interrupted, or with wait until the wait has ended.
func (v mirrorStatus) follow(watch, wait bool) error {
	bar, waiter := v.progress("Copying"), mirrorWait{grace: v.timeout, catchUps: map[string]*mirroring.CatchUp{}}
	var all []mirrors.Mirror
	var refusal error
	var noted []string
	interval := mirrorPollInterval
	if watch {
		interval = watchInterval
	}
	err := v.poll(interval, func() (done bool, err error) {
		if all, err = v.read(); err != nil {
			return false, err
		}
		if wait {
			done, refusal = waiter.isOver(all, time.Now())
		}
		if watch {
			v.beginScreen()
		}
		switch {
		case done:
		case watch:
			err = v.print(all)
		default:
			noted = v.showWaiting(bar, all, noted)
		}
		return done, err
	})
	bar.clear()
	if err != nil {
		return err
	}
	return cmp.Or(refusal, v.finish(all))
}

func (v mirrorStatus) beginScreen() {
	switch {
	case v.json:
	case isTerminal(v.out):
		v.eraseScreen()
	default:
		v.printf("\n%s", localTime(time.Now()))
	}
}

// showWaiting draws the bar, and notes why partitions fail unless those are the reasons noted before. It returns the reasons.
func (v mirrorStatus) showWaiting(bar *progress, all []mirrors.Mirror, noted []string) (reasons []string) {
	var slowest mirrors.Mirror
	for _, m := range all {
		reasons = append(reasons, mirroring.Reasons(m, mirrors.Failing)...)
		if m.Progress.LagRecords >= slowest.Progress.LagRecords {
			slowest = m
		}
	}
	if !slices.Equal(reasons, noted) {
		bar.clear()
		v.noteList("Waiting for partitions that are failing:", reasons)
	}
	bar.update(0, 0, mirrorProgressLine(slowest))
	return reasons
}

// mirrorWait decides when --wait ends.
type mirrorWait struct {
	catchUps map[string]*mirroring.CatchUp // by the mirror's ID
	// grace is how long problems may last after the copy has caught up, since the status has them until the source's next poll.
	grace    time.Duration
	caughtUp time.Time
}

func (w *mirrorWait) isOver(all []mirrors.Mirror, now time.Time) (over bool, refusal error) {
	done := true
	for _, m := range all {
		switch {
		case m.State == mirrors.Paused:
			return true, fmt.Errorf("mirror %s is paused, so it does not catch up; run `millrace mirror resume %[1]s`", m.Name)
		case m.Counts[mirrors.Stopped] > 0:
			return true, fmt.Errorf("mirror %s has %s, so it does not catch up", m.Name, plural(m.Counts[mirrors.Stopped], "stopped partition"))
		case w.catchUps[m.ID] == nil:
			w.catchUps[m.ID] = &mirroring.CatchUp{}
		}
		done = w.catchUps[m.ID].IsDone(m, now) && done
	}
	if done && w.caughtUp.IsZero() {
		w.caughtUp = now
	}
	incomplete := func(m mirrors.Mirror) bool {
		return mirroring.NeedsAttention(m) || m.Others.OffsetsPending && m.Counts[mirrors.Copying] > 0
	}
	return done && (!slices.ContainsFunc(all, incomplete) || now.Sub(w.caughtUp) >= w.grace), nil
}

func (v mirrorStatus) print(all []mirrors.Mirror) error {
	if v.json && !v.partitions {
		dropOrdinaryPartitions(all)
	}
	var value any = all
	if v.name != "" {
		value = all[0]
	}
	return v.show(value, func() {
		if len(all) == 0 {
			v.notef(noMirrors)
		}
		for i, m := range all {
			if i > 0 {
				v.printf("")
			}
			v.printMirror(m)
		}
	})
}

func dropOrdinaryPartitions(all []mirrors.Mirror) {
	for _, m := range all {
		for i, t := range m.Topics {
			m.Topics[i].Partitions = slices.DeleteFunc(t.Partitions, func(p mirrors.Partition) bool {
				return p.Reason == "" && p.Skipped == 0 && p.Cut == nil
			})
		}
	}
}

func mirrorProgressLine(m mirrors.Mirror) string {
	percent, p := mirroring.Percent(m), m.Progress
	if mirroring.LagUnknown(mirroring.State(m), p) {
		return fmt.Sprintf("[%*s] lag: unknown", barColumns, "")
	}
	return fmt.Sprintf("[%-*s] %d%%  lag: %s, %s  speed: %s/s  time left: %s", barColumns, strings.Repeat("=", percent*barColumns/100), percent,
		plural(p.LagRecords, "record"), display.Duration(p.LagMs), size(p.BytesPerSecond), mirroring.TimeLeft(m))
}

func (v mirrorStatus) printMirror(m mirrors.Mirror) {
	state := string(m.State)
	if worst := mirroring.State(m); worst != m.State {
		state += ", with " + plural(m.Counts[worst], string(worst)+" partition")
	}
	v.printf("Mirror %s is %s. Its source is the %s cluster %s at %s.", m.Name, state, mirroring.Product(m.SourceIsMillrace), m.SourceClusterID,
		strings.Join(m.Settings.Source, ","))
	if mirroring.IsActive(m) {
		v.printf("%s", mirrorProgressLine(m))
		v.printf("It copies %s.", mirroring.Others(m.Others))
		defaults := mirroring.SettingRows(mirrors.Settings{Source: m.Settings.Source})
		var changed []string
		for i, row := range mirroring.SettingRows(m.Settings) {
			if row != defaults[i] {
				changed = append(changed, row.Name+"="+row.Value)
			}
		}
		if len(changed) > 0 {
			v.printf("Settings: %s", strings.Join(changed, " "))
		}
	}
	v.printTopics(m.Topics)
	v.printList("Stopped partitions, which `millrace mirror resume "+m.Name+"` retries:", mirroring.Reasons(m, mirrors.Stopped))
	v.printList("Failing partitions, which are being retried:", mirroring.Reasons(m, mirrors.Failing))
	v.printList("Problems:", mirroring.Lines(m.Problems))
	v.printList("Warnings:", mirroring.Lines(m.Warnings))
	v.printList("Skipped, because the source deleted them before they were copied:", mirroring.Skips(m))
	v.printList("Cut by the failback:", mirroring.Cuts(m))
	v.printMissingUsers(m.Others.Users)
}

func (v mirrorStatus) printTopics(topics []mirrors.Topic) {
	for t, topic := range sectionOf(v.session, topics, "TOPIC", "STATE", "PARTITIONS", "COPIED", "LAG", "BEHIND") {
		lag, behind := lagCells(topic.State, topic.Progress)
		copied := optional(topic.Progress.Records)
		if lag == none {
			copied = none
		}
		t.row(topic.Name, topic.State, topic.PartitionCount, copied, lag, behind)
	}
	if !v.partitions {
		return
	}
	for t, topic := range sectionOf(v.session, topics, "TOPIC", "PARTITION", "STATE", "OFFSET", "SOURCE-END", "LAG", "BEHIND") {
		for _, p := range topic.Partitions {
			lag, behind := lagCells(p.State, p.Progress)
			if p.SourceEnd < 0 {
				lag = none
			}
			t.row(topic.Name, p.Index, p.State, p.Offset, optional(p.SourceEnd), lag, behind)
		}
	}
}
