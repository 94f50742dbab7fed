package config

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
)

// kafka-configs deletes only the keys that DescribeConfigs returns.
func TestStoredKeysWithoutEffectAreDescribed(t *testing.T) {
	stored := map[string]string{"metric.reporters": "com.example.Reporter", "listener.name.plaintext.num.network.threads": "5"}
	b, err := mustLoad(t, nil).WithDynamic(stored, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, entries := range [][]Entry{b.Entries(nil), core.ClusterDefaultEntries(stored)} {
		found := 0
		for _, e := range entries {
			if want, ok := stored[e.Name]; ok && e.Value != nil && *e.Value == want && !e.ReadOnly {
				found++
			}
		}
		if found != len(stored) {
			t.Errorf("%d of %d stored keys are described", found, len(stored))
		}
	}
}

func TestKeysThatPromiseSecurityAreRefused(t *testing.T) {
	b := mustLoad(t, nil)
	for _, c := range []struct{ key, value, want string }{
		{"create.topic.policy.class.name", "com.example.Policy", "policies"},
		{"alter.config.policy.class.name", "com.example.Policy", "policies"},
		{"principal.builder.class", "com.example.Builder", "Java plugins"},
		{"sasl.jaas.config", "com.example.LoginModule required;", "Java plugins"},
		{"listener.name.plaintext.plain.sasl.jaas.config", "com.example.LoginModule required;", "Java plugins"},
		{"listener.name.ssl.ssl.engine.factory.class", "com.example.Factory", "Java plugins"},
		{"security.providers", "com.example.Provider", "Java plugins"},
	} {
		props := map[string]string{c.key: c.value}
		_, _, atStart := core.Load(props)
		for _, err := range []error{atStart, b.ValidateDynamic(props, true)} {
			if err == nil || !strings.Contains(err.Error(), c.key) {
				t.Errorf("%s: got %v", c.key, err)
			}
		}
		if atStart != nil && !strings.Contains(atStart.Error(), "Millrace does not support "+c.want) {
			t.Errorf("%s: %q does not give the reason", c.key, atStart)
		}
	}
	// Generated files often spell out the values that turn these features off.
	mustLoad(t, map[string]string{
		"authorizer.class.name": "", "ssl.client.auth": "none", "sasl.enabled.mechanisms": "", "super.users": "User:admin",
		"security.inter.broker.protocol": "PLAINTEXT",
	})
}

func TestAMistypedKeyGetsASuggestion(t *testing.T) {
	b := mustLoad(t, nil)
	for typo, want := range map[string]string{
		"log.retention.hour": "log.retention.hours",
		"log.durabilty":      "log.durability",
		"num.partitons":      "num.partitions",
		"metadata.log.dirs":  "metadata.log.dir",
		"LOG_RETENTION_MS":   "log.retention.ms",
	} {
		props := map[string]string{typo: "1"}
		_, warnings, _ := core.Load(props)
		for _, said := range []string{fmt.Sprint(warnings), fmt.Sprint(b.ValidateDynamic(props, true))} {
			if !strings.Contains(strings.Replace(said, typo, "", 1), want) {
				t.Errorf("%s: %q does not suggest %s", typo, said, want)
			}
		}
	}
	const want = "Unknown topic config name: retenion.ms; did you mean retention.ms?"
	if err := ValidateTopic(b, map[string]string{"retenion.ms": "1"}); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

// The controller holds the metadata lock meanwhile. With a rebuild of the config for each key, this test takes hours.
func TestManyConfigsWithoutEffectDoNotSlowDownARefusal(t *testing.T) {
	b, _, err := core.Load(map[string]string{"log.dirs": t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	was := map[string]string{}
	for i := range 20_000 {
		was["confluent."+strconv.Itoa(i)] = "x"
	}
	now := maps.Clone(was)
	now["max.connections.per.ip.overrides"] = "bad"
	if _, err := b.WithAltered(Layers{ClusterDefault: now}, Layers{ClusterDefault: was}); err == nil {
		t.Error("the invalid value was accepted")
	}
}
