package membership

import (
	"testing"

	"millrace/broker/base/config"
)

func TestTheMemberRecordTellsTheNodesOfAMachineApart(t *testing.T) {
	name := func(port int32, dirs ...string) string {
		cfg := new(config.Broker)
		cfg.LogDirs, cfg.Listeners = dirs, []config.Listener{{Port: port}}
		return newMemberRecord(Options{Config: cfg, StateDir: "/state"}).name
	}
	own := name(9092, "/a", "/b")
	if same := name(9092, "/b/", "/c/../a"); same != own {
		t.Errorf("the same log dirs have the records %s and %s", own, same)
	}
	for i, other := range []string{name(9093, "/a", "/b"), name(9092, "/a"), name(9092, "/a/b")} {
		if other == own {
			t.Errorf("node %d shares the record %q", i, own)
		}
	}
	if got := name(0, "/a"); got != "" {
		t.Errorf("a node without a fixed port has the record %s", got)
	}
}
