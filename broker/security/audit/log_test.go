package audit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"millrace/broker/base/config"
	"millrace/net/server"
)

// memory is a Destination that fails while it is broken.
type memory struct {
	broken atomic.Bool
	events chan Event
}

func (m *memory) Write(_ context.Context, events [][]byte) error {
	if m.broken.Load() {
		return errors.New("broken")
	}
	for _, text := range events {
		var e Event
		if err := json.Unmarshal(text, &e); err != nil {
			return err
		}
		m.events <- e
	}
	return nil
}

// after returns the events that are written until d has passed, and the sum of their counts by type.
func (m *memory) after(d time.Duration) (events []Event, counts map[string]int64) {
	time.Sleep(d)
	synctest.Wait()
	counts = map[string]int64{}
	for len(m.events) > 0 {
		e := <-m.events
		events = append(events, e)
		counts[e.Type] += e.Count
	}
	return events, counts
}

func withLog(t *testing.T, f func(*testing.T, *Log, *memory)) {
	synctest.Test(t, func(t *testing.T) {
		l, m := New(7, config.NewTable(), nil, slog.New(slog.DiscardHandler), ServerLog{}), &memory{events: make(chan Event, 20_000)}
		l.Start(m)
		defer l.Close(t.Context())
		f(t, l, m)
	})
}

func from(user, host string) server.Client {
	return server.Client{Host: host, Principal: server.Principal{Name: "User:" + user}}
}

func TestARepeatedDenialIsWrittenAtOnceAndThenCounted(t *testing.T) {
	withLog(t, func(t *testing.T, l *Log, m *memory) {
		for range 1000 {
			l.Denied(from("a", "10.0.0.1"), "WRITE", Resource{Type: topic, Name: "t"})
		}
		for _, c := range []struct {
			wait  time.Duration
			count int64
		}{{time.Second, 1}, {window, 999}} {
			events, _ := m.after(c.wait)
			if len(events) != 1 || events[0].Count != c.count || events[0].Principal != "User:a" || events[0].Node != 7 || events[0].Resources[0].Name != "t" {
				t.Errorf("got %+v, want one event with count %d", events, c.count)
			}
		}
	})
}

func TestOneClientsFloodHidesNoOtherClient(t *testing.T) {
	withLog(t, func(t *testing.T, l *Log, m *memory) {
		const flood = 2 * maxKinds
		for i := range flood {
			l.AuthenticationFailed(from("", "10.0.0.1"), "PLAIN", fmt.Sprint("guess", i), "wrong password")
		}
		l.AuthenticationFailed(from("", "10.0.0.2"), "PLAIN", "admin", "wrong password")
		events, counts := m.after(2 * window)
		if len(events) > maxKindsPerSource+3 || counts[LoginFailure] != flood+1 || !strings.Contains(fmt.Sprint(events), "User:admin") {
			t.Errorf("%d events count %v", len(events), counts)
		}
	})
}

func TestChangesOutlastAFloodWhileTheDestinationFails(t *testing.T) {
	withLog(t, func(t *testing.T, l *Log, m *memory) {
		m.broken.Store(true)
		const flood = 2 * maxKinds
		refused := Resource{Type: topic, Name: "t", Detail: strings.Repeat("x", 1<<20), Outcome: "TOPIC_AUTHORIZATION_FAILED"}
		for i := range flood {
			l.Changed(from("a", fmt.Sprint("host", i)), "DeleteTopics", []Resource{refused})
		}
		l.Changed(from("admin", "10.0.0.2"), "DeleteTopics", []Resource{{Type: topic, Name: "t", Outcome: Success}})
		if events, _ := m.after(time.Minute); len(events) > 0 || l.Stats().WriteErrors == 0 {
			t.Fatalf("%d events, %+v", len(events), l.Stats())
		}
		m.broken.Store(false)
		events, counts := m.after(2 * window)
		if counts[Dropped] < flood-maxKinds || counts[Dropped] != l.Stats().Dropped || counts[Dropped]+counts[Change] != flood+1 {
			t.Errorf("counts %v, %+v", counts, l.Stats())
		}
		if !strings.Contains(fmt.Sprint(events), "User:admin") {
			t.Error("the change is lost")
		}
	})
}

func TestEventsThatCannotBeWrittenAtShutdownGoToTheServerLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged strings.Builder
		onlyErrors := slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelError})
		l := New(1, config.NewTable(), nil, slog.New(onlyErrors), NewServerLog(onlyErrors))
		l.Start(File(filepath.Join(t.TempDir(), "missing", "audit.log")))
		l.Denied(from("mallory", "10.0.0.1"), "READ", Resource{Type: topic, Name: "t"})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		l.Close(ctx)
		if !strings.Contains(logged.String(), "User:mallory") {
			t.Error(logged.String())
		}
	})
}

func TestARenamedFileIsReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	write := func(event string) error { return File(path).Write(t.Context(), [][]byte{[]byte(event)}) }
	if err := errors.Join(write("1"), write("2"), os.Rename(path, path+".1"), write("3")); err != nil {
		t.Fatal(err)
	}
	old, _ := os.ReadFile(path + ".1")
	current, _ := os.ReadFile(path)
	if info, _ := os.Stat(path); string(old) != "1\n2\n" || string(current) != "3\n" || info.Mode().Perm() != 0o600 {
		t.Errorf("the files hold %q and %q, with mode %v", old, current, info.Mode())
	}
}
