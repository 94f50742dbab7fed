package replicationtest

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"millrace/replication/isr"
)

var update = flag.Bool("update", false, "rewrite the output in the transcripts")

// TestTranscripts runs the files in testdata. A line that begins with ">" is a command, and the indented lines after it
// are its output. Other lines are comments. The checks of the simulation apply throughout.
func TestTranscripts(t *testing.T) {
	paths, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no transcripts: %v", err)
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			want, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			got := replay(t, string(want))
			if *update {
				if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if got != string(want) {
				t.Errorf("the output differs; run with -update and review the change. It is now:\n%s", got)
			}
		})
	}
}

func replay(t *testing.T, transcript string) string {
	var out strings.Builder
	s := script{t: t}
	for line := range strings.Lines(transcript) {
		if strings.HasPrefix(line, " ") {
			continue
		}
		out.WriteString(line)
		if command, ok := strings.CutPrefix(line, ">"); ok {
			s.execute(strings.Fields(command))
			for output := range strings.Lines(s.output.String()) {
				out.WriteString("    " + output)
			}
			s.output.Reset()
			if s.w.violation != nil {
				t.Fatalf("%v\n%s", s.w.violation, out.String())
			}
		}
	}
	return out.String()
}

type script struct {
	t      *testing.T
	w      *world
	output strings.Builder
}

func (s *script) printf(format string, args ...any) { fmt.Fprintf(&s.output, format+"\n", args...) }

func (s *script) number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}

func (s *script) execute(words []string) {
	switch w, args := s.w, words[1:]; words[0] {
	case "cluster":
		s.create(args)
	case "run":
		d, err := time.ParseDuration(args[0])
		if err != nil {
			s.t.Fatal(err)
		}
		w.run(d)
	case "heal":
		w.network.unblockAll()
	case "logs":
		s.printLogs()
	case "elect-unclean":
		c := &w.controller
		d, err := c.active.ElectUnclean(&c.image, w.now, partitionID(0))
		c.carryOut(d)
		if err != nil {
			s.printf("error: %v", err)
		}
	default:
		s.executeOn(w.node(isr.BrokerID(s.number(args[0]))), words[0], args[1:])
	}
}

func (s *script) executeOn(n *node, command string, args []string) {
	switch command {
	case "start":
		n.start()
	case "kill":
		n.kill()
	case "power-off":
		n.powerOff()
	case "shut-down":
		n.process.wantShutdown = true
	case "roll-back": // "roll-back 1 2" leaves two records, and no sign that there were more
		n.disk.logs[0].truncate(int64(s.number(args[0])))
		n.lostIn = n.starts
	case "wipe":
		n.wipe()
	case "stall-disk":
		n.diskStalledUntil = n.now + time.Hour
	case "resume-disk":
		n.diskStalledUntil = 0
	case "corrupt-last-record": // recovery takes it for a torn write and reports nothing
		log := n.disk.logs[0]
		log.loseFrom(log.LogEndOffset() - 1)
		n.hooks.clientChecksOnly = true
	case "cut": // "cut 1 2 controller" blocks the links between broker 1 and the others that are named
		for _, name := range args {
			peer := controllerID
			if name != "controller" {
				peer = isr.BrokerID(s.number(name))
			}
			n.network.blocked[n.id][peer], n.network.blocked[peer][n.id] = true, true
		}
	case "produce":
		acks := map[string]isr.Acks{"acks=1": isr.AcksLeader, "acks=all": isr.AcksAll}[args[1]]
		if err := n.process.replicas[0].produce(args[0], acks); err != nil {
			s.printf("error: %v", err)
		}
	case "latest-offset":
		if offset, err := n.process.replicas[0].machine.LatestOffset(isr.NoLeaderEpoch); err != nil {
			s.printf("error: %v", err)
		} else {
			s.printf("%d", offset)
		}
	default:
		s.t.Fatalf("unknown command %q", command)
	}
}

// create makes a cluster with one partition that has a replica on every broker.
func (s *script) create(settings []string) {
	values := map[string]string{}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		values[key] = value
	}
	brokers := s.number(values["brokers"])
	s.w = newWorld(scenario{
		brokers: brokers, partitions: 1, replicas: brokers, minISR: s.number(values["min-isr"]),
		durability: isr.Durability(slices.Index(durabilityNames, values["durability"])),
	}, nil, hooks{})
	s.w.trace = &s.output
	s.printf("%s", describePartition(s.w.partition(0)))
}

// printLogs shows each record as value@epoch, in parentheses if it is not flushed.
func (s *script) printLogs() {
	for _, n := range s.w.nodes {
		log, records := n.disk.logs[0], []string{}
		for offset := log.start; offset < log.LogEndOffset(); offset++ {
			text := fmt.Sprintf("%s@%d", log.at(offset).value, log.at(offset).epoch)
			if offset >= log.durable {
				text = "(" + text + ")"
			}
			records = append(records, text)
		}
		state := "down"
		if n.process != nil && n.process.replicas[0] != nil {
			m := n.process.replicas[0].machine
			state = fmt.Sprintf("%v, high watermark %d", m.Role(), m.HighWatermark())
		}
		s.printf("broker %d: %v %s", n.id, records, state)
	}
}
