package meta

import (
	"log/slog"
	"testing"

	"millrace/broker/base/config"
	"millrace/broker/feature/queue/selector"
	"millrace/segment/batch"
)

func TestAViewWhoseStoredFilterCannotBeParsedShowsNothing(t *testing.T) {
	cfg, _, err := config.Load(map[string]string{"node.id": "1", "log.dirs": t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	empty, out := &Image{Version: -1, NodeID: 1, Config: cfg, static: cfg}, &current{}
	out.setImage(empty, false)
	m, view := newMachine(empty, out, slog.New(slog.DiscardHandler)), Resource{Type: TopicResource, Name: "v"}
	changes := []Change{
		&TopicRecord{Name: "t", ID: NewID()}, &TopicRecord{Name: "v", ID: NewID()},
		&ConfigRecord{Resource: view, Key: config.ViewSource, Value: new("t")},
		&ConfigRecord{Resource: view, Key: config.ViewFilter, Value: new("region MATCHES 'eu'")},
	}
	if err := m.applyAll(buildBatches(changes, 1, 1<<20)...); err != nil {
		t.Fatal(err)
	}
	if outcome, _ := m.image().Topic("v").Config.ViewFilter.Evaluate(&batch.Record{}, 0, 1); outcome != selector.NoMatch {
		t.Error("the view shows a record")
	}
}
