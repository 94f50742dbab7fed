package clustertest

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestALeaderCrashesAndRejoins(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{})
	c.CreateTopic("t", [][]int32{{1, 2, 3}})
	client := c.Client()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	c.Crash(c.Node(1))
	c.AwaitISR("t", 0, 2, 3)
	c.Start(c.Node(1))
	c.AwaitISR("t", 0, 1, 2, 3)
}
