package admin

import (
	"testing"

	"millrace/broker/base/config"
)

func TestAnIgnoredOverrideIsListedWithTheValueInEffect(t *testing.T) {
	const name = "log.segment.bytes"
	e := withStored(new(config.Broker).Entries([]string{name}), map[string]string{name: "14"})[0]
	if *e.Value != "1073741824" || e.Source != config.DynamicBroker || *e.Synonyms[0].Value != "14" {
		t.Errorf("value %s, source %d, first synonym %s", *e.Value, e.Source, *e.Synonyms[0].Value)
	}
}
