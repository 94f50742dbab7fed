package clustertest

import (
	"flag"
	"testing"
)

// With this session timeout the controller does not act on a cut link, however slowly the test runs.
const sessionTimeout, outlastsCuts = "broker.session.timeout.ms", "60000"

// The tests mostly wait, so more of them can run at once than there are cores. The flag -parallel still takes effect.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", parallelTests); err != nil {
		panic(err)
	}
	m.Run()
}
