package config

import (
	"strings"
	"testing"
)

func TestSizesAndDurationsTakeUnits(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{"log.slab.bytes", "256MiB", "268435456"},
		{"log.slab.bytes", "256 MiB", "268435456"},
		{"log.segment.bytes", "1.5GiB", "1610612736"},
		{"log.retention.bytes", "2TB", "2000000000000"},
		{"log.retention.bytes", "-1", "-1"},
		{"log.scrub.bytes.per.second", "8mib", "8388608"},
		{"log.cleaner.dedupe.buffer.size", "128MiB", "134217728"},
		{"log.cleaner.io.max.bytes.per.second", "50MB", "50000000"},
		{"log.cleaner.io.max.bytes.per.second", "1.0E7", "1.0E7"},
		{"log.scrub.interval.ms", "7d", "604800000"},
		{"group.initial.rebalance.delay.ms", "500ms", "500"},
		{"log.retention.hours", "3d", "72"},
		{"offsets.retention.minutes", "2h", "120"},
	} {
		b, _, err := core.Load(map[string]string{c.key: c.value})
		if err != nil {
			t.Errorf("%s=%s: %v", c.key, c.value, err)
			continue
		}
		// Kafka's tools parse what DescribeConfigs returns, so it must be a plain number.
		if got := *b.Entries([]string{c.key})[0].Value; got != c.want {
			t.Errorf("%s=%s is described as %s, want %s", c.key, c.value, got, c.want)
		}
	}
}

func TestWrongUnitsAreRefused(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{"log.slab.bytes", "256M", "the unit must be one of B, KB, MB, GB, TB, KiB, MiB, GiB, TiB"},
		{"log.slab.bytes", "5s", "the unit must be one of B,"},
		{"log.retention.ms", "1GiB", "the unit must be one of ms, s, m, h, d"},
		{"log.retention.hours", "90m", "must be a whole number of hours"},
		{"log.segment.bytes", "4GiB", "must be no more than 2147483647 bytes"},
		{"log.retention.bytes", "99999999TiB", "must be no more than 9223372036854775807 bytes"},
		{"log.slab.bytes", "1MiB", "must be at least 8388608"},
		{"num.partitions", "1KB", "Not a number of type INT"},
	} {
		_, _, err := core.Load(map[string]string{c.key: c.value})
		if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), c.value+" for configuration "+c.key) {
			t.Errorf("%s=%s: got %v, want %q", c.key, c.value, err, c.want)
		}
	}
}

func TestWithUnitIsExactAndReversible(t *testing.T) {
	for _, tc := range []struct{ name, plain, want string }{
		{"log.retention.ms", "604800000", "7d"},
		{"log.retention.ms", "1500", "1500ms"},
		{"log.retention.ms", "-1", "-1"},
		{"log.retention.ms", "9223372036854775807", "9223372036854775807"},
		{"log.retention.hours", "36", "36h"},
		{"log.segment.bytes", "1073741824", "1GiB"},
		{"message.max.bytes", "2000000", "2MB"},
		{"message.max.bytes", "1048588", "1048588B"},
		{"num.partitions", "1024", "1024"},
	} {
		o := core.BrokerOption(tc.name)
		got := o.WithUnit(tc.plain)
		if back, err := o.WithoutUnit(got); got != tc.want || back != tc.plain || err != nil {
			t.Errorf("%s=%s is shown as %s and read as %s, %v", tc.name, tc.plain, got, back, err)
		}
	}
}
