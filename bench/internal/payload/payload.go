// Package payload generates the record values that load clients send.
package payload

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// distinctValues is how many different values a run cycles through: enough that a codec
// finds no repetition inside its window, few enough to stay in the processor's cache.
const distinctValues = 512

// StampBytes is the number of bytes reserved for the send time at the start of a value.
const StampBytes = 16

var words = strings.Fields("order status created shipped customer amount currency warehouse region sku quantity price discount total note paid")

// Values returns values of the given kind and size. The result is deterministic.
func Values(kind string, size int) ([][]byte, error) {
	rng := rand.New(rand.NewPCG(1, 1))
	out := make([][]byte, distinctValues)
	for i := range out {
		b := make([]byte, 0, size+64)
		switch kind {
		case "zero":
			b = b[:size]
		case "random":
			for len(b) < size {
				b = binary.BigEndian.AppendUint64(b, rng.Uint64())
			}
		case "text":
			for len(b) < size {
				b = fmt.Appendf(b, "%q:%d,%q:\"%x\",", words[rng.IntN(len(words))], rng.IntN(100000), words[rng.IntN(len(words))], rng.Uint32())
			}
		default:
			return nil, fmt.Errorf("unknown payload %q", kind)
		}
		out[i] = b[:size]
	}
	return out, nil
}

// Stamped returns a copy of value that begins with the time sent.
func Stamped(value []byte, sent time.Time) []byte {
	v := append(make([]byte, 0, len(value)), value...)
	binary.BigEndian.PutUint64(v, uint64(sent.UnixNano()))
	return v
}

// SentAt returns the time that Stamped wrote into value.
func SentAt(value []byte) time.Time {
	return time.Unix(0, int64(binary.BigEndian.Uint64(value)))
}
