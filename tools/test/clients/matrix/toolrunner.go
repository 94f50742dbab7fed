package matrix

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"millrace/net/wait"
	"millrace/tools/test/rig"
)

// toolClasses are the main classes of Apache Kafka's admin tools, below org.apache.kafka.tools.
var toolClasses = map[string]string{
	"kafka-acls":                "AclCommand",
	"kafka-delegation-tokens":   "DelegationTokenCommand",
	"kafka-client-metrics":      "ClientMetricsCommand",
	"kafka-groups":              "GroupsCommand",
	"kafka-share-groups":        "consumer.group.ShareGroupCommand",
	"kafka-streams-groups":      "streams.StreamsGroupCommand",
	"kafka-configs":             "ConfigCommand",
	"kafka-consumer-groups":     "consumer.group.ConsumerGroupCommand",
	"kafka-features":            "FeatureCommand",
	"kafka-leader-election":     "LeaderElectionCommand",
	"kafka-log-dirs":            "LogDirsCommand",
	"kafka-metadata-quorum":     "MetadataQuorumCommand",
	"kafka-reassign-partitions": "reassign.ReassignPartitionsCommand",
	"kafka-topics":              "TopicCommand",
	"kafka-transactions":        "TransactionsCommand",
}

// toolRunner runs Apache Kafka's admin tools in one JVM (../java/Tools.java). It is not safe for concurrent use.
type toolRunner struct {
	commands *json.Encoder
	results  *json.Decoder
	stop     func()
	// lastOutput is what the last step printed.
	lastOutput string
}

func startToolRunner(ctx context.Context, programs string) (*toolRunner, error) {
	cache, err := rig.ClientsDir()
	if err != nil {
		return nil, err
	}
	cmd, _ := startable(ctx, javaCommand(programs, cache, "Tools"))
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the JVM of the admin tools: %w", err)
	}
	stop := func() { _, _ = cmd.Process.Kill(), cmd.Wait() } // the results have been read
	return &toolRunner{commands: json.NewEncoder(stdin), results: json.NewDecoder(stdout), stop: stop}, nil
}

// toolStep is one run of a tool and its expected result.
type toolStep struct {
	args    string // separated by spaces
	output  string // a regular expression; each run of white space in the output counts as one space
	without string // text that the output must not contain
	status  int
	// eventually repeats the step until it passes. A tool may read from any broker, and only the broker that took a
	// change is certain to show it at once.
	eventually bool
	// toController passes the address as --bootstrap-controller instead of --bootstrap-server.
	toController bool
}

// check runs the steps of one tool through the broker at addr, up to the first that fails.
func (r *toolRunner) check(tool, addr string, steps []toolStep) error {
	for _, step := range steps {
		err := r.run(tool, addr, step)
		if err != nil && step.eventually {
			err = retry(func() error { return r.run(tool, addr, step) })
		}
		if err != nil {
			return fmt.Errorf("%s %s: %w", tool, step.args, err)
		}
	}
	return nil
}

// retry calls f until it succeeds, for up to ten seconds, and returns its last error.
func retry(f func() error) (err error) {
	wait.ForTrue(10*time.Second, 100*time.Millisecond, func() bool {
		err = f()
		return err == nil
	})
	return err
}

func (r *toolRunner) run(tool, addr string, step toolStep) error {
	bootstrap := "--bootstrap-server"
	if step.toController {
		bootstrap = "--bootstrap-controller"
	}
	command := append([]string{"org.apache.kafka.tools." + toolClasses[tool], bootstrap, addr}, strings.Fields(step.args)...)
	if err := r.commands.Encode(command); err != nil {
		return fmt.Errorf("send the command to the JVM: %w", err)
	}
	var result struct {
		Status int
		Output string
	}
	if err := r.results.Decode(&result); err != nil {
		return fmt.Errorf("read the result from the JVM: %w", err)
	}
	r.lastOutput = result.Output
	if result.Status != step.status || !regexp.MustCompile(step.output).MatchString(strings.Join(strings.Fields(result.Output), " ")) {
		return fmt.Errorf("want exit status %d and output `%s`, got %d and\n%s", step.status, step.output, result.Status, result.Output)
	}
	if step.without != "" && strings.Contains(result.Output, step.without) {
		return fmt.Errorf("want no %s in the output, got\n%s", step.without, result.Output)
	}
	return nil
}
