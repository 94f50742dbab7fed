package coordinator

import (
	"math"
	"unicode/utf16"
)

// PartitionFor returns the partition that stores key in an internal topic with n partitions. n must be positive.
//
// The rule is Kafka's Utils.abs(key.hashCode()) % n. It must not differ, because either broker can run on the
// other's log dirs. Utils.abs is the absolute value, and 0 for the smallest int.
func PartitionFor(key string, n int32) int32 {
	h := hashCode(key)
	if h == math.MinInt32 {
		return 0
	}
	return max(h, -h) % n
}

// hashCode returns java.lang.String.hashCode of s, which is computed over UTF-16 code units and wraps on overflow.
func hashCode(s string) int32 {
	var h int32
	for _, r := range s {
		if r <= 0xffff {
			h = 31*h + r
			continue
		}
		hi, lo := utf16.EncodeRune(r)
		h = 31*(31*h+hi) + lo
	}
	return h
}
