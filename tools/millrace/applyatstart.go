package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker"
	"millrace/broker/http/gateway"
	"millrace/net/server"
	"millrace/net/wait"
	"millrace/tools/client/admin"
	"millrace/tools/client/definitions"
)

// applyVariable is the default of serve --apply.
const applyVariable = "MILLRACE_APPLY"

const (
	applyRequestTimeout = 30 * time.Second
	firstApplyPause     = 200 * time.Millisecond
	longestApplyPause   = 10 * time.Second
	// quietAttempts may fail without a warning. Other nodes may still be starting, or be creating the same topics.
	quietAttempts = 4
)

// startFile is the file of definitions that a node applies before it is ready.
type startFile struct {
	path    string // empty if there is none
	applied atomic.Bool
}

// check finds the mistakes that need no cluster, so that they keep the node from starting.
func (f *startFile) check() (err error) {
	if f.path != "" {
		_, err = definitions.Read(f.path)
	}
	return err
}

// pending is the value of broker.Options.Pending.
func (f *startFile) pending() bool { return f.path != "" && !f.applied.Load() }

// apply returns a channel that is closed once the file is applied. It tries until ctx ends, and reads the file anew each time. Stopping
// the node instead would take its replicas from the cluster.
func (f *startFile) apply(ctx context.Context, b *broker.Broker, log *slog.Logger, progress func()) <-chan struct{} {
	done := make(chan struct{})
	if f.path == "" || !b.Config().Cluster.IsBroker { // the brokers may wait for a controller to be ready
		f.applied.Store(true)
		close(done)
		return done
	}
	log = log.With("file", f.path)
	go func() {
		for attempt, pause := 1, firstApplyPause; ; attempt, pause = attempt+1, min(2*pause, longestApplyPause) {
			progress()
			err := f.applyOnce(ctx, b, log, progress)
			if err == nil {
				f.applied.Store(true)
				close(done)
				return
			}
			if attempt > quietAttempts && ctx.Err() == nil {
				log.Warn("failed to apply the definitions; the node is not ready, and tries again", "err", admin.Concise(err))
			}
			if !wait.Sleep(ctx.Done(), pause) {
				return
			}
		}
	}()
	return done
}

// applyOnce acts as the first super user. Whoever can give a node a file can also give it super.users.
func (f *startFile) applyOnce(ctx context.Context, b *broker.Broker, log *slog.Logger, progress func()) error {
	file, err := definitions.Read(f.path)
	if err != nil {
		return err
	}
	id := gateway.Identity{Principal: server.Principal{Name: server.Anonymous.Name, Mechanism: "STARTUP"}, Host: netip.MustParseAddr("127.0.0.1")}
	if users := b.Config().Authorization.SuperUsers; len(users) > 0 {
		id.Principal.Name = users[0]
	}
	ctx, end := b.Gateway().Begin(ctx, id, false)
	defer end()
	caller := gateway.CallerOf(ctx)
	if caller.Seed() == "" {
		return errors.New("the broker has not registered yet")
	}
	client, err := kgo.NewClient(kgo.WithContext(ctx), kgo.SeedBrokers(caller.Seed()), kgo.ClientID("millrace-apply"), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.RetryTimeout(applyRequestTimeout),
		kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) { return caller.Dial(ctx, address) }))
	if err != nil {
		return err
	}
	defer client.Close()
	plan, err := definitions.NewPlan(ctx, client, admin.New(client, applyRequestTimeout), file, definitions.Options{Unattended: true, Caller: id.Principal.Name})
	if err != nil {
		return err
	}
	err = plan.Apply(ctx, func(c definitions.Change) {
		progress()
		log.Info("applied a definition", "change", c.String(), "line", c.Line)
	})
	if err != nil {
		return err
	}
	for _, note := range plan.Notes {
		log.Warn("left out a definition", "reason", note)
	}
	log.Info("applied the definitions", "changes", plan.Applied)
	return nil
}
