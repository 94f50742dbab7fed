//go:build long

package cli

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

func TestMistakes(t *testing.T) {
	tr := newTranscript(t, "127.0.0.1:1")
	tr.run("topics list")
	tr.run("topic craete orders --partitions 3")
	tr.run("group reset billing")
	tr.run("group restart billing")
	tr.run("topic create")
	tr.run("topic create orders 3")
	tr.run("topic alter '' --set min.insync.replicas=1")
	tr.run("config set min.insync.replicas=1 --topic ''")
	tr.run("group seek billing --to end --topic ''")
	tr.run("topic delete orders --yes --brokers ''")
	tr.run("topic create orders --partition 3")
	tr.run("topic list --bootstrap-server localhost:9092")
	tr.run("topic list --from-beginning")
	tr.run("topic list --timeout soon")
	tr.run("topic list")
	tr.run("topic list --brokers ,")

	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	tr.run("topic list --timeout 100ms --brokers " + silent.Addr().String())

	starting, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer starting.Close()
	go func() {
		for conn, err := starting.Accept(); err == nil; conn, err = starting.Accept() {
			conn.Close()
		}
	}()
	tr.run("cluster status --brokers " + starting.Addr().String())
}

func TestCompletion(t *testing.T) {
	tr := singleNode(t, "topic create events").withOrders()
	tr.must("", "group seek billing --to start --topic orders")
	for line, want := range map[string]string{
		"consume ''":                   "events\norders\n",
		"consume orders --group ''":    "billing\n",
		"config get --topic orders ''": "\nretention.ms\n",
		"config set ''":                "\nlog.retention.ms\n",
	} {
		if got := tr.must("", "__complete "+line); !strings.Contains(got, want) {
			t.Errorf("%s: got\n%s", line, got)
		}
	}
}

func TestEveryCommandHasAnExample(t *testing.T) {
	var check func([]*cobra.Command)
	check = func(commands []*cobra.Command) {
		for _, cmd := range commands {
			if !strings.Contains(cmd.Example, "millrace "+cmd.CommandPath()) {
				t.Errorf("%s has no example", cmd.CommandPath())
			}
			check(cmd.Commands())
		}
	}
	check(Commands())
}

func TestProgressLine(t *testing.T) {
	const want = "Producing [======                  ]  25%  1GiB  30s left"
	if got := progressLine("Producing", 1, 4, size(1<<30).String(), 10*time.Second); got != want {
		t.Errorf("got %q", got)
	}
}
