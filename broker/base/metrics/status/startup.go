package status

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
)

// publicAttrs are the attributes of a wait that anybody may read. They hold only node IDs and counts.
var publicAttrs = []string{"node", "nodes", "voters", "opened"}

// Startup knows what a starting node is doing. Its components already log what they wait for, so it is a slog.Handler that
// keeps the last such line of the current step. Any goroutine may call it.
type Startup struct {
	began time.Time

	mu   sync.Mutex
	step string // "" before the first step and after Finish
	wait slog.Record
}

// NewStartup returns the Startup of a node that begins to start now.
func NewStartup() *Startup { return &Startup{began: time.Now()} }

// Step names the step that begins, such as "opening the log dirs".
func (s *Startup) Step(step string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.step, s.wait = step, slog.Record{}
}

// Finish ends the last step.
func (s *Startup) Finish() { s.Step("") }

// Describe returns the step and what it waits for. Without details, the text has no address, path or error.
func (s *Startup) Describe(details bool) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := fmt.Sprintf("the node has been starting for %s", time.Since(s.began).Round(time.Second))
	if s.step != "" {
		text += ", and is " + s.step
	}
	if s.wait.Message != "" {
		text += "\n" + s.wait.Message
	}
	for a := range s.wait.Attrs {
		if details || slices.Contains(publicAttrs, a.Key) {
			text += "\n  " + a.Key + ": " + a.Value.String()
		}
	}
	return text
}

// Enabled implements slog.Handler.
func (s *Startup) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }

// Handle implements slog.Handler. A message is a constant, so it is safe to show.
func (s *Startup) Handle(_ context.Context, r slog.Record) error {
	if !strings.HasPrefix(r.Message, "waiting ") && r.Message != "opening partitions" {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.step != "" {
		s.wait = r.Clone()
	}
	return nil
}

// WithAttrs implements slog.Handler. Only a line's own attributes are shown.
func (s *Startup) WithAttrs([]slog.Attr) slog.Handler { return s }

// WithGroup implements slog.Handler.
func (s *Startup) WithGroup(string) slog.Handler { return s }
