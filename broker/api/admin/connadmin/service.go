package connadmin

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/extension"
	"millrace/broker/base/extension/connections"
	"millrace/broker/security/audit"
	"millrace/net/fair"
	"millrace/net/server"
)

const (
	// timeout bounds the wait for other listings and for the event loops.
	timeout = 10 * time.Second
	// maxListings is the number of listings that run at once. One user runs one.
	maxListings = 2
	// maxTextBytes is the length at which the texts of a connection are cut.
	maxTextBytes = 256
)

// Options configures a Service.
type Options struct {
	NodeID      int32
	Servers     func() []*server.Server
	MayDescribe func(c server.Client, topic string) bool
	Audit       *audit.Log // may be nil
	Logger      *slog.Logger
}

// Service lists and closes connections. Its methods block, and may be called from any goroutine but an event loop.
type Service struct {
	opts     Options
	run      string // see connections.ID
	listings *fair.Semaphore
}

// New returns a Service whose connection IDs differ from those of any other.
func New(o Options) *Service {
	return &Service{opts: o, run: strings.ToLower(rand.Text()[:8]), listings: fair.NewSemaphore(maxListings, 1)}
}

var (
	errNotOpen       = extension.Refusal{Code: kerr.ResourceNotFound.Code, Message: "the connection is not open"}
	errOwnConnection = errors.New("the connection is the one that carries this request")
)

// Handlers returns the handlers of the requests of package connections.
func (s *Service) Handlers() []extension.Handler {
	return []extension.Handler{inTime(connections.ListCall, s.list), inTime(connections.CloseCall, s.close)}
}

func inTime[Q, A any](call extension.Call[Q, A], answer func(context.Context, server.Client, Q) (A, error)) extension.Handler {
	return call.Serve(extension.CodeOr(kerr.InvalidRequest), func(r *extension.Request, q Q) (A, error) {
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		a, err := answer(ctx, r.Client, q)
		if err != nil && errors.Is(err, ctx.Err()) {
			err = extension.ErrBusy
		}
		return a, err
	})
}

// close closes a connection, and returns it without its topics.
func (s *Service) close(ctx context.Context, caller server.Client, q connections.CloseQuery) (none connections.Connection, _ error) {
	id, err := connections.ParseID(q.ID)
	switch {
	case err != nil:
		return none, err
	case id.Node != s.opts.NodeID || id.Run != s.run:
		return none, errNotOpen
	case id.Number == caller.ConnID:
		return none, errOwnConnection
	}
	var closed connections.Connection
	for _, srv := range s.opts.Servers() {
		// The loop reports the event, so that there is one even if the caller has gone by then.
		wasOpen, err := srv.Disconnect(ctx, id.Number, func(info server.ConnInfo) {
			closed = s.convert(info)
			s.reportClosed(caller, closed)
		})
		if err != nil {
			return none, err
		}
		if wasOpen {
			return closed, nil
		}
	}
	return none, errNotOpen
}

func (s *Service) reportClosed(caller server.Client, c connections.Connection) {
	s.opts.Audit.Changed(caller, connections.CloseCall.AuditedAs, []audit.Resource{{
		Type: "CONNECTION", Name: c.ID, Outcome: audit.Success,
		Detail: fmt.Sprintf("user=%q address=%s listener=%s client_id=%q", c.User, c.Address(), c.Listener, c.ClientID),
	}})
	s.opts.Logger.Info("closed a connection on request", "connection", c.ID, "user", c.User, "client_id", c.ClientID,
		"remote", c.Address(), "by", caller.Principal.Name, "from", caller.Host)
}

// convert leaves out the topics, which depend on the caller's rights.
func (s *Service) convert(info server.ConnInfo) connections.Connection {
	return connections.Connection{
		ID: connections.ID{Node: s.opts.NodeID, Run: s.run, Number: info.ConnID}.String(), Node: s.opts.NodeID,
		User: bounded(info.Principal.User()), ClientID: bounded(info.ID), IP: info.Host, Port: info.Port, Listener: info.Listener.Name,
		Software: bounded(info.Software), SoftwareVersion: bounded(info.SoftwareVersion),
		AgeMs: info.Age.Milliseconds(), IdleMs: info.Idle.Milliseconds(),
		Traffic: traffic(info.Rates), Throttled: info.Throttled, ThrottledMs: info.ThrottledFor.Milliseconds(),
	}
}

func traffic(r server.Rates) connections.Traffic {
	return connections.Traffic{Requests: math.Round(r.Requests*100) / 100, BytesIn: int64(r.BytesIn), BytesOut: int64(r.BytesOut)}
}

// bounded cuts a text and makes it UTF-8. JSON would do the latter too, but then a listed text would not work as a filter.
func bounded(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxTextBytes)], "?")
}
