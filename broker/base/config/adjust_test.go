package config

import "testing"

func TestANodeWithBufferedWritesDescribesNoCache(t *testing.T) {
	b := &Broker{static: map[string]string{"log.io": "buffered"}}
	if value, _, _ := b.WithCeilings(map[string]int64{"log.cache.bytes": 1 << 30}).Value("log.cache.bytes"); value != "0" {
		t.Errorf("log.cache.bytes=%s", value)
	}
}
