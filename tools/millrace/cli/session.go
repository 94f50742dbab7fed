package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	defaultBrokers = "127.0.0.1:9092"
	// connectTimeout bounds the first contact with a broker.
	connectTimeout = 5 * time.Second
	// defaultTimeout outlasts a failover.
	defaultTimeout = 30 * time.Second
)

// session is one run of a verb.
type session struct {
	ctx    context.Context // ends on SIGINT or SIGTERM
	in     io.Reader
	out    io.Writer
	errOut io.Writer

	brokers []string
	timeout time.Duration // for each request, with its retries
	json    bool
	yes     bool

	client *kgo.Client
	admin  *kadm.Client
}

// online gives cmd the common flags, and makes it call verb with a connected session.
func online(cmd *cobra.Command, verb func(s *session, args []string) error) *cobra.Command {
	AddConnectionFlags(cmd)
	if cmd.ValidArgsFunction == nil {
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return runOnline(cmd, args, verb) }
	return cmd
}

// AddConnectionFlags adds the flags that every verb of this package has.
func AddConnectionFlags(cmd *cobra.Command) {
	timeout := duration(defaultTimeout)
	cmd.Flags().StringP("brokers", "b", "", "comma-separated `HOST:PORT` list (default $MILLRACE_BROKERS, or "+defaultBrokers+")")
	cmd.Flags().Var(&timeout, "timeout", "how long to retry a request")
	cmd.Flags().Bool("json", false, "print JSON")
}

// runOnline calls verb with a connected session. cmd must have the connection flags.
func runOnline(cmd *cobra.Command, args []string, verb func(s *session, args []string) error) error {
	if err := refuseEmptyFlags(cmd); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	s := newSession(ctx, cmd)
	if err := s.connect(); err != nil {
		return s.explain(err)
	}
	defer s.client.Close()
	return s.explain(verb(s, args))
}

func newSession(ctx context.Context, cmd *cobra.Command) *session {
	s := &session{ctx: ctx, in: cmd.InOrStdin(), out: cmd.OutOrStdout(), errOut: cmd.ErrOrStderr()}
	flags := cmd.Flags()
	brokers, _ := flags.GetString("brokers")
	s.brokers = strings.Fields(strings.ReplaceAll(cmp.Or(brokers, os.Getenv("MILLRACE_BROKERS"), defaultBrokers), ",", " "))
	s.timeout = time.Duration(*flags.Lookup("timeout").Value.(*duration))
	s.json, _ = flags.GetBool("json")
	s.yes, _ = flags.GetBool("yes") // false if the verb has no such flag
	return s
}

// connect asks all given brokers at once, so that a dead one causes no delay. The first that answers
// becomes the first of s.brokers.
func (s *session) connect() error {
	ctx, cancel := context.WithTimeout(s.ctx, min(connectTimeout, s.timeout))
	defer cancel()
	type answer struct {
		broker string
		err    error
	}
	if len(s.brokers) == 0 {
		return errors.New("the list of brokers is empty; give --brokers HOST:PORT")
	}
	answers := make(chan answer, len(s.brokers))
	for _, broker := range s.brokers {
		go func() { answers <- answer{broker, ping(ctx, broker)} }()
	}
	var last answer
	for range s.brokers {
		if last = <-answers; last.err == nil {
			break
		}
	}
	if errors.Is(last.err, io.EOF) || errors.Is(last.err, syscall.ECONNRESET) {
		return fmt.Errorf("the server at %s closed the connection; a broker does that until it is ready, which needs a majority "+
			"of the voters, so check its log", last.broker)
	}
	if last.err != nil {
		return fmt.Errorf("cannot reach a broker at %s (%s); start one, or name another with --brokers or MILLRACE_BROKERS",
			strings.Join(s.brokers, ","), networkCause(last.err))
	}
	i := slices.Index(s.brokers, last.broker)
	s.brokers[0], s.brokers[i] = s.brokers[i], s.brokers[0]
	var err error
	if s.client, err = s.newClient(); err != nil {
		return err
	}
	s.admin = kadm.NewClient(s.client)
	s.admin.SetTimeoutMillis(int32(min(s.timeout, time.Hour).Milliseconds()))
	return nil
}

func ping(ctx context.Context, broker string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.WithContext(ctx), kgo.ClientID("millrace"), kgo.DisableClientMetrics())
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.Ping(ctx); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return nil
}

// newClient returns another client of the session's cluster. The caller closes it.
func (s *session) newClient(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(s.brokers...),
		kgo.ClientID("millrace"),
		kgo.DisableClientMetrics(),
		kgo.DialTimeout(min(connectTimeout, s.timeout)),
		kgo.RetryTimeout(s.timeout),
		kgo.AlwaysRetryEOF(),                       // connect has succeeded, so a closed connection means a crash, not missing TLS
		kgo.MetadataMinAge(100 * time.Millisecond), // also the age up to which kadm uses cached metadata
	}, opts...)...)
}

// poll calls done at intervals until it returns true or an error, or the user interrupts.
func (s *session) poll(interval time.Duration, done func() (bool, error)) error {
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-s.ctx.Done():
			return s.ctx.Err()
		case <-time.After(interval):
		}
	}
}

// retry repeats a request while its error is temporary, as it is during an election or a coordinator's start.
func (s *session) retry(request func() error) error {
	deadline := time.Now().Add(s.timeout)
	return s.poll(retryInterval, func() (bool, error) {
		if err := request(); !isTemporary(err) || time.Now().After(deadline) {
			return true, err
		}
		return false, nil
	})
}
