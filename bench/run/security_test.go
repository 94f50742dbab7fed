package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"testing"

	"millrace/bench/load/result"
)

func TestARateAboveOrBelowTheQuotaMissesTheTarget(t *testing.T) {
	s := new(securitySuite)
	for mbPerS, want := range map[float64]bool{8.9: false, 9.1: true, 10.9: true, 11.1: false} {
		x := result.Phase{Phase: quotaCell.phase, Partitions: 1, MBPerS: mbPerS}
		verdicts := judge(s, &rows{all: []row{{Scenario: "quota", Peer: ours, Phase: x}}})
		if len(verdicts) != 1 || verdicts[0].met != want {
			t.Errorf("%.1f MB/s: got the verdicts %v, want one with met=%t", mbPerS, verdicts, want)
		}
	}
}

func TestStalledHandshakesCountUntilTheServerClosesThem(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	open, err := stallHandshakes(t.Context(), server.Listener.Addr().String(), 3)
	if err != nil || open.Load() != 3 {
		t.Fatalf("got %v and the error %v, want 3 open handshakes", open, err)
	}
	server.CloseClientConnections()
	err = eventually(t.Context(), func(context.Context) error {
		if n := open.Load(); n > 0 {
			return fmt.Errorf("%d handshakes count as open", n)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
