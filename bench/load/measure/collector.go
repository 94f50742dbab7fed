package measure

import (
	"os"
	"runtime/debug"
)

// clientGOGC is the GOGC value of the load clients.
const clientGOGC = 400

// SpareCollector makes garbage collection less frequent, unless GOGC is set. The client shares the machine with the
// broker, so its CPU time distorts the results of every broker. With 16 partitions, requests are up to 10 MB, and at
// the default GOGC the collector took half of a producer's CPU. A sink that discards all data then received 820-890
// MB/s, against 1,740-1,870 with one partition.
func SpareCollector() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(clientGOGC)
	}
}
