package logdirs

import (
	"testing"

	"pgregory.net/rapid"
)

func TestAnIncarnationCarriesItsStartUnlessKafkaHasMadeIt(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		start := Start{number: int64(rapid.Uint32().Draw(t, "start"))}
		id := start.Incarnation()
		if startOf(id) != start.number || id == start.Incarnation() {
			t.Fatalf("%v has the start %d, or is not unique", id, startOf(id))
		}
		id[6] = id[6]&0x0f | 4<<4
		if got := startOf(id); got != 0 {
			t.Fatalf("a UUID of version 4 has the start %d", got)
		}
	})
}
