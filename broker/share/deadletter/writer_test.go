package deadletter

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"millrace/broker/meta/metatest"
	"millrace/broker/share/window"
	"millrace/replication"
)

func TestDeadLettersAreDroppedOnlyOnCurrentMetadata(t *testing.T) {
	store, _ := metatest.Open(t, nil) // without a dead-letter topic
	attempts := 0
	w := NewWriter(Options{Image: store.Image, Logger: slog.New(slog.DiscardHandler), AwaitCurrent: func(context.Context) error {
		attempts++
		if attempts < 3 {
			return errors.New("no controller")
		}
		return nil
	}})
	err := w.Write(t.Context(), "g", &replication.Partition{}, []window.Stored{{First: 0, Last: 0}})
	if err != nil || attempts != 3 || w.Dropped.Load() != 1 {
		t.Errorf("dropped %d records after %d attempts to reach the controller: %v", w.Dropped.Load(), attempts, err)
	}
}
