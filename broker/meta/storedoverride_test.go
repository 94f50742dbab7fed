package meta

import (
	"log/slog"
	"testing"

	"millrace/broker/base/config"
)

func TestAnInvalidStoredOverrideIsReplacedByItsFallback(t *testing.T) {
	rows := []*config.Option{{Name: "shown", Type: config.String, Default: "all", Bounds: config.OneOf("all", "none"), Fallback: "none"}}
	im, err := replayOverride(t, "shown", "some", config.Extension{
		Topic: config.Rows{Options: rows},
		ResolveTopic: func(t *config.Topic, v config.Values, _ map[string]string) error {
			t.Attach(new(v["shown"].(string)))
			return nil
		},
	})
	if err != nil || *config.Attached[string](im.Topic("v").Config) != "none" {
		t.Errorf("the fallback is not in effect: %v", err)
	}
}

func TestANodeWithoutAFeatureRefusesTheTopicsThatNeedIt(t *testing.T) {
	for key, refused := range map[string]bool{"retention.consumed.groups": true, "message.format.version": false} {
		if _, err := replayOverride(t, key, "x"); (err != nil) != refused {
			t.Errorf("%s: %v", key, err)
		}
	}
}

func replayOverride(t *testing.T, key, value string, with ...config.Extension) (*Image, error) {
	cfg, _, err := config.NewTable(with...).Load(map[string]string{"node.id": "1", "log.dirs": t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	empty, out := &Image{Version: -1, NodeID: 1, Config: cfg, static: cfg}, &current{}
	out.setImage(empty, false)
	m, topic := newMachine(empty, out, slog.New(slog.DiscardHandler)), Resource{Type: TopicResource, Name: "v"}
	changes := []Change{&TopicRecord{Name: "v", ID: NewID()}, &ConfigRecord{Resource: topic, Key: key, Value: &value}}
	err = m.applyAll(buildBatches(changes, 1, 1<<20)...)
	return m.image(), err
}
