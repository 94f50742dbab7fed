package status

import (
	"log/slog"
	"strings"
	"testing"
)

func TestStartupShowsTheLastWaitOfItsStepAndHidesDetails(t *testing.T) {
	s := NewStartup()
	log := slog.New(s).With("component", "quorum")
	s.Step("joining the quorum")
	log.Info("waiting for voters", "nodes", []int{2, 3}, "addresses", "secret.example.org:9093")
	log.Info("created a user", "node", "alice")

	if got := s.Describe(false); !strings.HasSuffix(got, "is joining the quorum\nwaiting for voters\n  nodes: [2 3]") {
		t.Errorf("without details: %q", got)
	}
	if got := s.Describe(true); !strings.HasSuffix(got, "addresses: secret.example.org:9093") {
		t.Errorf("with details: %q", got)
	}
	s.Step("opening the partitions")
	if got := s.Describe(true); !strings.HasSuffix(got, "is opening the partitions") {
		t.Errorf("in the next step: %q", got)
	}
}
