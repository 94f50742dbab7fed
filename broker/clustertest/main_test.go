package clustertest

import (
	"flag"
	"testing"
)

// The tests mostly wait, so more of them can run at once than there are cores. The flag -parallel still takes effect.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	m.Run()
}
