package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/net/wire"
	"millrace/tools/client/admin"
)

// ExitStatus is an error that ends the program with the given status and prints no message.
type ExitStatus int

func (s ExitStatus) Error() string { return fmt.Sprintf("exit status %d", int(s)) }

// interrupted is the status that a shell reports after Ctrl-C.
const interrupted ExitStatus = 130

// unknown returns the error for a name that is not among the valid ones. It suggests the nearest of them, and
// otherwise nextStep.
func unknown(kind, name string, valid []string, nextStep string) error {
	if near := config.Nearest(name, slices.Values(valid)); near != "" {
		nextStep = "did you mean " + near + "?"
	}
	return fmt.Errorf("unknown %s %q; %s", kind, name, nextStep)
}

// explain adds the next step to the errors that any verb can meet.
func (s *session) explain(err error) error {
	if _, ok := errors.AsType[ExitStatus](err); ok || err == nil {
		return err
	}
	if s.ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return interrupted
	}
	err = admin.Concise(err)
	if errors.Is(err, kerr.SecurityDisabled) {
		return &wire.Error{Code: err, Message: "the cluster has no authorizer, so it allows everything; set authorizer.class.name on every node, as docs/security.md describes"}
	}
	op, ok := errors.AsType[*net.OpError](err)
	dialFailed := ok && op.Op == "dial"
	stall, stalled := errors.AsType[*stalledError](err)
	temporary := kerr.IsRetriable(err) || errors.Is(err, context.DeadlineExceeded)
	var outage string
	if s.client != nil && (dialFailed || stalled || temporary || isClosedConnection(err)) {
		outage = s.outage()
	}
	switch {
	case outage != "" && stalled:
		return &wire.Error{Code: err, Message: strings.Replace(err.Error(), stall.advice, outage+"; see `millrace cluster status`", 1)}
	case outage != "":
		return fmt.Errorf("%w; %s; see `millrace cluster status`", err, outage)
	case dialFailed:
		return fmt.Errorf("%w; check that this broker is running, and that its advertised.listeners is reachable from here", err)
	case s.client != nil && isClosedConnection(err):
		return fmt.Errorf("%w; if a broker has closed the connection, it may be at a connection limit, so check its log", err)
	case temporary:
		return fmt.Errorf("%w; check `millrace cluster status` and try again", err)
	}
	return err
}
