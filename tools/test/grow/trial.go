package grow

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"millrace/tools/test/rig"
)

// commandLimit bounds one command, including the kills during it.
const commandLimit = 10 * time.Minute

// trial is one run of the script.
type trial struct {
	cluster   *cluster
	workload  *rig.Workload
	leaders   *leaderWatch
	env       []string // of the reader's terminal
	withKills bool

	kills       int
	mostHolders int     // the highest number of brokers that had replicas of the workload's topic
	firstVoters []int32 // the voters when there first were three
}

func runScript(ctx context.Context, s script, seed uint64, withKills bool) error {
	began := time.Now()
	t := &trial{cluster: &cluster{}, env: append(os.Environ(), "MILLRACE_BROKERS="+s.addresses[0]), withKills: withKills}
	defer t.cluster.Kill()
	logf("$ %s", s.first)
	err := t.cluster.add(ctx, s.first)
	if err != nil {
		return err
	}
	if t.workload, err = rig.StartWorkload(ctx, strings.Join(s.addresses, ","), t.cluster, seed, rig.DefaultPace.Every); err != nil {
		return err
	}
	defer t.workload.Close()
	t.leaders = watchLeaders(ctx, s.addresses)
	defer t.leaders.stop()
	if err := t.awaitBacklog(ctx); err != nil {
		return err
	}
	for _, command := range s.commands {
		logf("$ %s", command)
		err := t.execute(ctx, command)
		if err == nil {
			err = t.check(ctx)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", command, err)
		}
	}
	compared, err := t.finish(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("ok: %d commands and %d kills in %v; %d records acknowledged, none lost; leaders checked %d times; %d MB identical on all replicas\n",
		len(s.commands), t.kills, time.Since(began).Round(time.Second), t.workload.Acknowledged(), t.leaders.answers, compared/1e6)
	return nil
}

func logf(format string, args ...any) {
	fmt.Println(time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

func (t *trial) execute(ctx context.Context, command string) error {
	ctx, cancel := context.WithTimeout(ctx, commandLimit)
	defer cancel()
	if assignment, ok := strings.CutPrefix(command, "export "); ok {
		t.env = append(t.env, assignment)
		return nil
	}
	verb, ok := strings.CutPrefix(command, "bin/millrace ")
	switch {
	case !ok:
		return errors.New("the tutorial may need no program but bin/millrace")
	case strings.HasPrefix(verb, "serve "):
		return t.cluster.add(ctx, command)
	case strings.HasPrefix(verb, "cluster drain "):
		return t.drain(ctx, command)
	case verb == "cluster balance" || flagValue(verb, "--replicas") != "":
		return t.move(ctx, command)
	}
	return t.runClient(ctx, command)
}

func (t *trial) client(ctx context.Context, command string) *exec.Cmd {
	words := strings.Fields(command)
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Env = t.env
	return cmd
}

// runClient runs a client command and prints its output.
func (t *trial) runClient(ctx context.Context, command string) error {
	cmd := t.client(ctx, command)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stdout
	return cmd.Run()
}

func (t *trial) move(ctx context.Context, command string) error {
	if t.withKills {
		return t.moveWithKills(ctx, command)
	}
	return t.runClient(ctx, command)
}

func (t *trial) drain(ctx context.Context, command string) error {
	id, _ := strconv.Atoi(flagValue(command, "drain"))
	n := t.cluster.node(int32(id))
	if n == nil {
		return fmt.Errorf("there is no node %d", id)
	}
	t.cluster.draining = n
	if err := t.move(ctx, command); err != nil {
		return err
	}
	return t.cluster.awaitExit(ctx, n)
}

// check follows each command.
func (t *trial) check(ctx context.Context) error {
	if err := t.cluster.awaitInSync(ctx); err != nil {
		return err
	}
	if err := t.workload.AwaitProgress(ctx); err != nil {
		return err
	}
	state, err := t.cluster.observe(ctx)
	if err != nil {
		return err
	}
	holders := map[int32]bool{}
	for id, p := range state.partitions {
		for _, broker := range p.Replicas {
			if id.Topic == rig.WorkloadTopic {
				holders[broker] = true
			}
		}
	}
	t.mostHolders = max(t.mostHolders, len(holders))
	if t.firstVoters == nil && len(state.voters) == 3 {
		t.firstVoters = state.voters
	}
	return errors.Join(t.workload.Check(ctx), t.leaders.failure())
}

// finish checks the outcome, stops the cluster, and returns the size of one replica of everything.
func (t *trial) finish(ctx context.Context) (compared int64, err error) {
	state, err := t.cluster.observe(ctx)
	if err != nil {
		return 0, err
	}
	kept := slices.DeleteFunc(slices.Clone(t.firstVoters), func(id int32) bool { return !slices.Contains(state.voters, id) })
	switch {
	case t.mostHolders != 5 || len(t.cluster.Nodes) != 3:
		return 0, fmt.Errorf("the topic was on at most %d brokers, and %d are left; want 5 and 3", t.mostHolders, len(t.cluster.Nodes))
	case len(state.voters) != 3 || len(kept) != 2:
		return 0, fmt.Errorf("the voters were %v and are %v; want one of three replaced", t.firstVoters, state.voters)
	}
	for id, p := range state.partitions {
		if len(p.Replicas) != 3 {
			return 0, fmt.Errorf("%v has the replicas %v; want three", id, p.Replicas)
		}
	}
	if err := t.workload.Finish(ctx); err != nil {
		return 0, err
	}
	t.leaders.stop()
	if err := errors.Join(t.leaders.failure(), t.cluster.awaitInSync(ctx), t.cluster.Stop(ctx)); err != nil {
		return 0, err
	}
	var logDirs []string
	for _, n := range t.cluster.Nodes {
		logDirs = append(logDirs, n.Data)
	}
	return rig.CompareReplicas(logDirs)
}
