package replays

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"
	"time"

	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/segment/vfs"
)

func TestAControllerThatOthersDoNotKnowRefusesLoginsWithASharedKey(t *testing.T) {
	g := New(slog.New(slog.DiscardHandler))
	g.AddListener([]string{"key"}, true)
	g.Open(vfs.OS{}, t.TempDir())
	defer g.Close()
	store, _ := metatest.OpenCluster(t, 2, nil)
	if err := store.Commit(func(im *meta.Image) ([]meta.Change, error) { return im.SettingChanges(2, g.Settings()), nil }); err != nil {
		t.Fatal(err)
	}
	im := *store.Image()
	im.NodeID = 6
	g.Join(func() *meta.Image { return &im }, func(context.Context, int32, json.RawMessage) error { return nil })
	if err := g.Confirm(t.Context(), authenticator(1, time.Second), time.Minute); err == nil || !strings.Contains(err.Error(), "not a voter") {
		t.Errorf("got %v", err)
	}
}
