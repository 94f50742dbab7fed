package brokertest

import (
	"flag"
	"runtime/debug"
	"slices"
)

// SetParallelism is for the TestMain of a package whose tests mostly wait for brokers, so that more of them can run at once than
// there are cores. The flag -parallel still takes effect.
func SetParallelism() {
	tests := "6"
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		tests = "2" // the race detector makes brokers several times slower
	}
	if err := flag.Set("test.parallel", tests); err != nil {
		panic(err)
	}
}
