package service

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"millrace/broker"

	"github.com/coreos/go-systemd/v22/daemon"
)

const (
	// startExtension equals the unit's TimeoutStartSec.
	startExtension = 10 * time.Minute
	// pingsPerTimeout leaves a hung node several chances to recover before the watchdog expires.
	pingsPerTimeout = 6
)

// Notifier reports the phases of a node to systemd. Call Starting any number of times, Ready at most once, and then Stopping.
type Notifier struct {
	log      *slog.Logger
	send     func(state string) error
	timeout  time.Duration // of the watchdog; 0 if there is none
	stopping chan struct{} // nil unless watch runs; unbuffered, so that no ping follows a send
}

// NewNotifier returns a Notifier for the service manager that the environment names, if any.
func NewNotifier(log *slog.Logger) *Notifier {
	timeout, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		log.Warn("failed to read the settings of the systemd watchdog", "err", err)
	}
	send := func(state string) error {
		_, err := daemon.SdNotify(false, state)
		return err
	}
	return &Notifier{log: log, send: send, timeout: timeout}
}

// Starting restarts the start timeout.
func (n *Notifier) Starting() {
	n.notify(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", startExtension.Microseconds()))
}

// Ready reports that the node serves requests, and feeds the watchdog until ctx ends.
func (n *Notifier) Ready(ctx context.Context, ping func() broker.Liveness) {
	n.notify(daemon.SdNotifyReady)
	if n.timeout > 0 {
		n.stopping = make(chan struct{})
		go n.watch(ctx, ping)
	}
}

// Stopping reports that shutdown begins. ping is not called after it returns. The watchdog is then fed without a
// check, because the event loops and writers end.
func (n *Notifier) Stopping() {
	n.notify(daemon.SdNotifyStopping)
	if n.stopping != nil {
		n.stopping <- struct{}{}
	}
}

func (n *Notifier) watch(ctx context.Context, ping func() broker.Liveness) {
	var before string
	for {
		stuck := strings.Join(stuckParts(ping()), ", ")
		n.act(before, stuck)
		before = stuck
		select {
		case <-ctx.Done():
			return
		case <-n.stopping:
			before, ping = "", func() broker.Liveness { return broker.Liveness{} }
		case <-time.After(n.timeout / pingsPerTimeout): // unlike a ticker, this always leaves the full time to answer
		}
	}
}

// act feeds the watchdog unless parts are stuck, and reports a change since the ping before. It needs no clock: systemd
// measures how long the node stays hung.
func (n *Notifier) act(before, stuck string) {
	switch {
	case stuck == "" && before == "":
		n.notify(daemon.SdNotifyWatchdog)
	case stuck == "":
		n.log.Info("node is no longer hung")
		n.notify(daemon.SdNotifyWatchdog + "\nSTATUS=")
	case stuck != before:
		n.log.Error("node is hung; systemd will kill it unless it recovers", "stuck", stuck, "timeout", n.timeout)
		n.notify("STATUS=hung: " + stuck)
	}
}

func (n *Notifier) notify(state string) {
	if err := n.send(state); err != nil {
		n.log.Warn("failed to notify systemd", "state", state, "err", err)
	}
}
