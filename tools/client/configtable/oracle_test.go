//go:build long

package configtable

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"millrace/broker/base/config"
)

// differs names broker configs that Millrace describes in another way than Kafka, with the reason.
var differs = map[string]string{
	"group.share.max.record.lock.duration.ms": "higher, so that a lock of minutes needs no restart",

	"listeners":                      "listeners cannot be altered at run time",
	"listener.security.protocol.map": "likewise",
	"node.id":                        "has a default",
	"process.roles":                  "has a default",
	"controller.listener.names":      "has a default",
	"broker.heartbeat.interval.ms":   "shorter, for a quicker failover",
	"broker.session.timeout.ms":      "likewise",
	"log.dir":                        "another default",
}

var clusterDefaults = map[string]string{
	"log.retention.bytes": "777", "log.roll.ms": "9000", "max.connections": "700", "min.insync.replicas": "1",
}

func oracleBroker(t *testing.T) *config.Broker {
	t.Helper()
	f, err := os.Open("testdata/kafka-server.properties")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	props, err := config.ParseProperties(f)
	if err != nil {
		t.Fatal(err)
	}
	b, _, err := table.Load(props)
	if err != nil {
		t.Fatal(err)
	}
	b, err = b.WithDynamic(
		map[string]string{"log.retention.ms": "5000", "max.connections": "500"},
		clusterDefaults)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// oracleLines reads a transcript: config name to the rest of its line.
func oracleLines(t *testing.T, path string) map[string]string {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	lines := map[string]string{}
	for s := bufio.NewScanner(f); s.Scan(); {
		if name, rest, ok := strings.Cut(s.Text(), "\t"); ok && !strings.HasPrefix(name, "#") {
			lines[name] = rest
		}
	}
	return lines
}

func TestTopicIsDescribedAsKafkaDoes(t *testing.T) {
	want := oracleLines(t, "testdata/kafka-topic.tsv")
	got := config.TopicEntries(oracleBroker(t), map[string]string{"retention.ms": "1000", "cleanup.policy": "compact"})
	if len(want) != 37 {
		t.Fatalf("the transcript has %d configs", len(want))
	}
	if len(got) != 38 {
		t.Errorf("%d configs, want Kafka's 37 and durability", len(got))
	}
	for _, e := range got {
		if e.Name == "durability" {
			if s := line(e); s != "\"flush\"\t2\t5\ttrue\tlog.durability=flush@5" {
				t.Errorf("durability: %s", s)
			}
			continue
		}
		if w, ok := want[e.Name]; !ok || line(e) != w {
			t.Errorf("%s\n got %s\nwant %s", e.Name, line(e), w)
		}
		if e.Doc == "" {
			t.Errorf("%s has no documentation", e.Name)
		}
	}
}

func TestBrokerIsDescribedAsKafkaDoes(t *testing.T) {
	want := oracleLines(t, "testdata/kafka-broker.tsv")
	for _, e := range oracleBroker(t).Entries(nil) {
		w, ok := want[e.Name]
		if !ok {
			if !strings.Contains(e.Doc, "Millrace only.") {
				t.Errorf("Kafka does not have %s", e.Name)
			}
			continue
		}
		if _, ok := differs[e.Name]; !ok && line(e) != w {
			t.Errorf("%s\n got %s\nwant %s", e.Name, line(e), w)
		}
	}
}

func TestClusterDefaultsAreDescribedAlone(t *testing.T) {
	var got []string
	for _, e := range table.ClusterDefaultEntries(clusterDefaults) {
		got = append(got, e.Name+" "+line(e))
	}
	want := []string{
		"max.connections \"700\"\t3\t3\tfalse\tmax.connections=700@3",
		"min.insync.replicas \"1\"\t3\t3\tfalse\tmin.insync.replicas=1@3",
		"log.roll.ms \"9000\"\t5\t3\tfalse\tlog.roll.ms=9000@3",
		"log.retention.bytes \"777\"\t5\t3\tfalse\tlog.retention.bytes=777@3",
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestEntriesByName(t *testing.T) {
	got := oracleBroker(t).Entries([]string{"num.partitions", "no.such.config"})
	if len(got) != 1 || got[0].Name != "num.partitions" || got[0].Source != config.StaticBroker {
		t.Errorf("got %+v", got)
	}
}

func line(e config.Entry) string {
	value := func(v *string) string {
		if v == nil {
			return "<null>"
		}
		return *v
	}
	var synonyms []string
	for _, s := range e.Synonyms {
		synonyms = append(synonyms, fmt.Sprintf("%s=%s@%d", s.Name, value(s.Value), s.Source))
	}
	return fmt.Sprintf("%q\t%d\t%d\t%v\t%s", value(e.Value), e.Type, e.Source, e.ReadOnly, strings.Join(synonyms, ", "))
}

func TestEveryKafkaKeyIsKnownWithItsType(t *testing.T) {
	for name, rest := range oracleLines(t, "testdata/kafka-broker.tsv") {
		want := strings.Split(rest, "\t")[1]
		if o := table.BrokerOption(name); o == nil {
			t.Errorf("%s is unknown", name)
		} else if got := strconv.Itoa(int(o.Type)); got != want {
			t.Errorf("%s has type %s, want %s", name, got, want)
		}
	}
}

func TestDynamicKeysAreAcceptedAsByKafka(t *testing.T) {
	differs := map[string]string{
		"listeners":                      "listeners cannot be altered at run time",
		"listener.security.protocol.map": "likewise",
		"sasl.jaas.config":               "passwords come only from the static configuration",
		"sasl.kerberos.service.name":     "a client must not choose which services a node trusts",
		"min.insync.replicas":            "Kafka refuses a per-broker value while eligible leader replicas are enabled",
		"ssl.engine.factory.class":       "Kafka tries to load the class",
		"ssl.provider":                   "names a Java plugin",

		"listener.name.plaintext.ssl.keystore.location": "a client must not name the files that a node reads",
	}
	b := mustLoad(t, nil)
	for name, rest := range oracleLines(t, "testdata/kafka-dynamic.tsv") {
		if differs[name] != "" {
			continue
		}
		fields := strings.Split(rest, "\t")
		for i, perBroker := range []bool{true, false} {
			err := b.ValidateDynamic(map[string]string{name: fields[0]}, perBroker)
			if code := fields[1+i]; (err == nil) != (code == "0") {
				t.Errorf("%s, per broker %v: got %v, Kafka's error code is %s", name, perBroker, err, code)
			}
		}
	}
}
