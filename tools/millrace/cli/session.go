package cli

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/security/clientlogin"
	"millrace/net/wait"
	"millrace/tools/client/admin"
)

const (
	defaultBrokers = "127.0.0.1:9092"
	// connectTimeout bounds the first contact with a broker.
	connectTimeout = 5 * time.Second
	// defaultTimeout outlasts a failover.
	defaultTimeout = 30 * time.Second
)

// ownClientID is the annotation of a verb that does not use the client ID millrace. Its value is the ID.
const ownClientID = "client-id"

// session is one run of a verb.
type session struct {
	ctx    context.Context // ends on SIGINT or SIGTERM
	in     io.Reader
	out    io.Writer
	errOut io.Writer

	connection connection
	security   []kgo.Opt // TLS and SASL, made from connection

	clientID string
	brokers  []string        // those of connection, beginning with one that answered
	timeout  time.Duration   // for each request, with its retries
	offline  *offlineWarning // nil if the verb does not warn of offline partitions

	// The flags that many verbs have. Each is false or empty if the verb lacks it.
	json, yes, dryRun, force, noWait, raw bool
	registryURL                           string // of an external schema registry

	client *kgo.Client
	manage *admin.Client
}

// online gives cmd the common flags, and makes it call verb with a connected session. Without Args, cmd takes no arguments.
func online(cmd *cobra.Command, verb func(s *session, args []string) error) *cobra.Command {
	return onlineFor(operands{}, cmd, verb)
}

// onlineFor is online for a verb whose arguments name something in the cluster. Without Args, cmd takes just those.
func onlineFor(o operands, cmd *cobra.Command, verb func(s *session, args []string) error) *cobra.Command {
	AddConnectionFlags(cmd)
	if cmd.Args == nil {
		cmd.Args = o.arguments()
	}
	if o.names != nil {
		cmd.ValidArgsFunction = complete(o.count, o.names)
	} else if cmd.ValidArgsFunction == nil {
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return runOnline(o, cmd, args, verb) }
	return cmd
}

// offline is online for a verb that needs no broker.
func offline(cmd *cobra.Command, verb func(s *session, args []string) error) *cobra.Command {
	cmd.Flags().Bool("json", false, "print JSON")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := refuseEmptyFlags(cmd); err != nil {
			return err
		}
		return verb(newSession(cmd.Context(), cmd), args)
	}
	return cmd
}

// AddConnectionFlags adds the flags of every verb that talks to a broker.
func AddConnectionFlags(cmd *cobra.Command) {
	timeout := duration(defaultTimeout)
	cmd.Flags().StringP("brokers", "b", "", "comma-separated `HOST:PORT` list (default $MILLRACE_BROKERS, this machine's node, or "+defaultBrokers+")")
	cmd.Flags().Var(&timeout, "timeout", "how long to retry a request")
	cmd.Flags().Bool("json", false, "print JSON")
	cmd.Flags().AddFlagSet(securityFlags())
	offerValues(cmd, "mechanism", clientlogin.Mechanisms...)
	_ = cmd.RegisterFlagCompletionFunc("profile", completeProfiles) // it fails only if there is no such flag
}

// runOnline calls verb with a connected session. cmd must have the connection flags.
func runOnline(o operands, cmd *cobra.Command, args []string, verb func(s *session, args []string) error) error {
	if err := refuseEmptyFlags(cmd); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	s := newSession(ctx, cmd)
	if err := s.connect(cmd); err != nil {
		return s.explain(err)
	}
	defer s.client.Close()
	if cmd.Annotations[reportsOutages] == "" {
		s.offline = newOfflineWarning(o, cmd, args)
		if !s.noteOutage() && slices.Contains(reportVerbs, cmd.Name()) && !cmd.Flags().Changed("timeout") {
			s.timeout = outageTimeout
			if err := s.open(); err != nil {
				return err
			}
			defer s.client.Close()
		}
	}
	return s.explain(s.explainDenial(o, cmd, args, verb(s, args)))
}

func newSession(ctx context.Context, cmd *cobra.Command) *session {
	s := &session{ctx: ctx, in: cmd.InOrStdin(), out: cmd.OutOrStdout(), errOut: cmd.ErrOrStderr()}
	s.clientID = cmp.Or(cmd.Annotations[ownClientID], "millrace")
	flags := cmd.Flags()
	s.json, _ = flags.GetBool("json")
	s.yes, _ = flags.GetBool("yes")
	s.dryRun, _ = flags.GetBool("dry-run")
	s.force, _ = flags.GetBool("force")
	s.noWait, _ = flags.GetBool("no-wait")
	s.raw, _ = flags.GetBool("raw")
	s.registryURL = cmp.Or(flagText(cmd, "registry"), os.Getenv(registryVariable))
	return s
}

// connect connects as the flags, the environment and the profile say.
func (s *session) connect(cmd *cobra.Command) error {
	if err := s.configure(cmd); err != nil {
		return err
	}
	if address := flagText(cmd, controllerFlag); address != "" {
		return s.dialController(address)
	}
	return s.dial()
}

func (s *session) configure(cmd *cobra.Command) (err error) {
	s.timeout = time.Duration(*cmd.Flags().Lookup("timeout").Value.(*duration))
	s.connection, err = s.readConnection(cmd)
	return err
}

// dial asks all brokers of s.connection at once, so that a dead one causes no delay. The first that answers
// becomes the first of s.brokers. Those that are down by then are left out, because franz-go would send them a request now and
// then, and does not retry all of those.
func (s *session) dial() (err error) {
	if s.security, err = s.connection.options(); err != nil {
		return err
	}
	s.brokers = slices.Clone(s.connection.brokers)
	timeout := connectTimeout
	if s.connection.login.Mechanism != "" { // after many wrong passwords, a login waits for its turn
		timeout *= 2
	}
	ctx, cancel := context.WithTimeout(s.ctx, min(timeout, s.timeout))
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
		go func() { answers <- answer{broker, s.ping(ctx, broker)} }()
	}
	var best answer
	var down []string
	for range s.brokers {
		a := <-answers
		if a.err != nil && isUnreachable(a.err) {
			down = append(down, a.broker)
		}
		// A broker that refuses the client says more than one that is down.
		if a.err == nil || best.err == nil || !isUnreachable(a.err) {
			best = a
		}
		if best.err == nil {
			break
		}
	}
	if best.err != nil {
		return ExplainNoNode(s.diagnose(best.broker, best.err), s.connection.nodeErr)
	}
	s.brokers = slices.DeleteFunc(s.brokers, func(b string) bool { return b != best.broker && slices.Contains(down, b) })
	i := slices.Index(s.brokers, best.broker)
	s.brokers[0], s.brokers[i] = s.brokers[i], s.brokers[0]
	return s.open()
}

// open gives the session new clients. The caller closes s.client.
func (s *session) open() (err error) {
	if s.client, err = s.newClient(); err != nil {
		return err
	}
	s.manage = admin.New(s.client, s.timeout)
	return nil
}

// probeClient returns a client of one broker that ends with ctx.
func probeClient(ctx context.Context, broker string, opts []kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(broker), kgo.WithContext(ctx), kgo.ClientID("millrace"), kgo.DisableClientMetrics()}, opts...)...)
}

func (s *session) ping(ctx context.Context, broker string) error {
	client, err := probeClient(ctx, broker, append(slices.Clip(s.security), kgo.ClientID(s.clientID)))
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
	return kgo.NewClient(append(s.clientOptions(), opts...)...)
}

func (s *session) clientOptions() []kgo.Opt {
	return slices.Concat([]kgo.Opt{
		kgo.SeedBrokers(s.brokers...),
		kgo.ClientID(s.clientID),
		kgo.DisableClientMetrics(),
		kgo.DialTimeout(min(connectTimeout, s.timeout)),
		kgo.RetryTimeout(s.timeout),
		kgo.AlwaysRetryEOF(),                       // connect has succeeded, so a closed connection means a crash, not missing TLS
		kgo.MetadataMinAge(100 * time.Millisecond), // also the age up to which kadm uses cached metadata
	}, s.security)
}

// request calls an operation of tools/client with the session's client, within the session's timeout.
func request[Q, A any](s *session, operation func(context.Context, *kgo.Client, Q) (A, error), query Q) (A, error) {
	ctx, cancel := context.WithTimeout(s.ctx, s.timeout)
	defer cancel()
	return operation(ctx, s.client, query)
}

// poll calls done at intervals until it returns true or an error, or the user interrupts.
func (s *session) poll(interval time.Duration, done func() (bool, error)) error {
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if !wait.Sleep(s.ctx.Done(), interval) {
			return s.ctx.Err()
		}
	}
}
