package config

import (
	"slices"
	"strings"
	"testing"
)

// warnsOf reports whether a warning has the given attribute value.
func warnsOf(warnings []Warning, value string) bool {
	return slices.ContainsFunc(warnings, func(w Warning) bool { return slices.Contains(w.Attrs, any(value)) })
}

// Working files of Kafka have lines that were generated or copied, and that Kafka ignores.
func TestSecuritySettingsThatKafkaIgnoresAreNamedInAWarning(t *testing.T) {
	const login = plainModule + ` required user_carol="secret";`
	for key, value := range map[string]string{
		mechanismsKey:                         "PLAIN,SCRAM-SHA-512",
		"listener.name.edge.plain." + jaasKey: login,
		"listener.name.edge.plain." + jaasKey + ".context.name": "Gate",
		"listener.name.sasl.ssl.scram.sha.256." + jaasKey:       login,
		"listener.name.edge.sasl.mechanism":                     "PLAIN",
		"ssl.enabled.mechanisms":                                "PLAIN",
		"sasl.oauthbearer.expected.scope":                       "orders",
		"delegation.token.master.key":                           "secret",
	} {
		_, warnings, err := core.Load(map[string]string{key: value})
		if err != nil || !warnsOf(warnings, key) || warnsOf(warnings, value) {
			t.Errorf("%s: warnings %v, error %v", key, warnings, err)
		}
	}
}

func TestARestrictionThatResemblesAStrayKeyStopsTheStart(t *testing.T) {
	for _, key := range []string{"listener.name.edge.tls.only.ssl.client.auth", "listener.name.edge.security.protocol", "sasl.enabled.mechanism"} {
		if _, _, err := core.Load(map[string]string{key: "required"}); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: %v", key, err)
		}
	}
}

func TestARetentionOfZeroCountsOnlyWithoutAFinerUnit(t *testing.T) {
	b := mustLoad(t, map[string]string{"log.retention.hours": "0", "log.retention.minutes": "5"})
	if topic, err := b.ResolveTopic(nil); err != nil || topic.RetentionMs != 300_000 {
		t.Errorf("got %+v and %v", topic, err)
	}
	for _, key := range []string{"log.retention.hours", "log.retention.minutes"} {
		if _, _, err := core.Load(map[string]string{key: "0"}); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: %v", key, err)
		}
	}
}

func TestKafkasTemporaryLogDirCausesAWarning(t *testing.T) {
	if _, warnings, err := core.Load(map[string]string{"log.dirs": KafkaLogDir}); err != nil || !warnsOf(warnings, KafkaLogDir) {
		t.Errorf("warnings %v, error %v", warnings, err)
	}
}
