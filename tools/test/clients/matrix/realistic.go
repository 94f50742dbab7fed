package matrix

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"time"
)

// realisticRecords returns JSON events and access log lines for partition 0. Most keys occur several times and a few
// only once, so compaction rewrites batches as well as removing them. The last records are highly compressible values
// and tombstones.
func realisticRecords(start time.Time) []record {
	random := rand.New(rand.NewPCG(3, 4))
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	var records []record
	add := func(key string, value []byte) {
		records = append(records, record{timestamp: start.UnixMilli() + int64(len(records)), key: []byte(key), value: value})
	}
	for i := range 160 {
		key := fmt.Sprintf("user-%d", random.IntN(20))
		if i%25 == 0 {
			key = fmt.Sprintf("guest-%d", i)
		}
		add(key, fmt.Appendf(nil, `{"event":%q,"user":{"id":%q,"country":%q},"seq":%d,"price":%d.99,"tags":["web","eu-west-1"]}`,
			pick("view", "click", "add_to_cart", "checkout"), key, pick("DE", "US", "BR"), i, random.IntN(100)))
	}
	for i := range 120 {
		host := random.IntN(8)
		add(fmt.Sprintf("host-%d", host), fmt.Appendf(nil,
			`10.0.0.%d - - [14/Nov/2023:22:13:%02d +0000] "GET /api/v1/%s/%d HTTP/1.1" %s %d "-" "Mozilla/5.0 (X11; Linux x86_64)"`,
			host, i/4, pick("orders", "users", "items"), random.IntN(100), pick("200", "200", "200", "404"), random.IntN(2000)))
	}
	for range 3 {
		add("sensor", fmt.Appendf(nil, `{"samples":[%s0]}`, bytes.Repeat([]byte("0,"), 50_000)))
	}
	add("user-3", nil)
	add("host-5", nil)
	return records
}

// largeRecords returns n values of the given size under one key.
func largeRecords(start time.Time, n, size int) []record {
	var records []record
	for i := range n {
		value := bytes.Repeat([]byte{'a' + byte(i)}, size)
		records = append(records, record{timestamp: start.UnixMilli(), key: []byte("key"), value: value})
	}
	return records
}
