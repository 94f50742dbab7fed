package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"millrace/broker"
	"millrace/broker/config"

	"github.com/spf13/cobra"
)

func serveCommand() *cobra.Command {
	var (
		s        settings
		logLevel string
		logJSON  bool
		drain    time.Duration
	)
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run a broker",
		Long: "Run a broker until SIGTERM, SIGINT or SIGHUP, then answer what is under way, flush, and exit 0. A second signal\n" +
			"exits at once, non-zero; acknowledged records are on disk either way, but for the last ones of topics with\n" +
			"durability=async.\n\n" +
			"A config comes from the file, is overridden by an environment variable (MILLRACE_LOG_RETENTION_MS is\n" +
			"log.retention.ms), that by a flag, and all by --set.\n" +
			"What was altered at run time with kafka-configs overrides even that.",
		Example: "  millrace serve --dev\n  millrace serve --config /etc/millrace/millrace.properties --set log.retention.hours=24",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			lines := newLogQueue(os.Stderr, logJSON)
			defer lines.flush()
			log, err := logger(lines, logLevel, logJSON)
			if err != nil {
				return err
			}
			props, err := s.properties(os.Environ())
			if err != nil {
				return err
			}
			return serve(cmd, props, log, lines.flush, drain)
		},
	}
	s.register(cmd.Flags())
	cmd.Flags().StringVar(&logLevel, "log-level", "info", "debug, info, warn or error")
	cmd.Flags().BoolVar(&logJSON, "log-json", false, "log JSON instead of text")
	cmd.Flags().DurationVar(&drain, "drain-timeout", 30*time.Second, "how long a shutdown waits for requests under way; flushing comes after that")
	return cmd
}

func logger(to io.Writer, level string, asJSON bool) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, fmt.Errorf("--log-level must be debug, info, warn or error, not %q", level)
	}
	o := &slog.HandlerOptions{Level: l}
	if asJSON {
		return slog.New(slog.NewJSONHandler(to, o)), nil
	}
	return slog.New(slog.NewTextHandler(to, o)), nil
}

// serve runs a node until a signal or a failure. It returns nil after a clean shutdown only. flush has log written to its end.
func serve(cmd *cobra.Command, props map[string]string, log *slog.Logger, flush func(), drain time.Duration) error {
	cfg, warnings, err := config.Load(props)
	if err != nil {
		return err
	}
	for _, w := range warnings {
		log.Warn(w.Message, w.Attrs...)
	}
	// Whoever reads the log may go away, and the node goes on: Go ends a process that writes to a broken pipe as its stderr.
	signal.Ignore(syscall.SIGPIPE)
	// Before the start, so that a signal during a long recovery is not lost.
	stopped := stopSignal(log, flush)

	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	b, err := broker.Start(ctx, broker.Options{
		Config: cfg, Properties: props, Logger: log, Version: versionString(), Cores: spreadThreads(cfg), Memory: memoryLimit(),
		Starting: func() { _ = notify("EXTEND_TIMEOUT_USEC=600000000") }, // as long as the unit's TimeoutStartSec
	})
	if err != nil {
		return err
	}
	printBanner(cmd.OutOrStdout(), cfg, b.Report())
	if err := notify("READY=1"); err != nil {
		log.Warn("systemd was not told of the start", "error", err)
	}

	var failure error
	select {
	case <-stopped:
	case failure = <-b.Done():
		log.Error("the broker cannot go on", "error", failure)
	}
	// What systemd misses now, it sees when the process ends.
	_ = notify("STOPPING=1")
	stop, cancelStop := context.WithTimeout(context.Background(), drain)
	defer cancelStop()
	if err := b.Shutdown(stop); err != nil {
		return fmt.Errorf("shutdown: %w", err)
	}
	if failure != nil {
		return failure
	}
	log.Info("stopped: everything is on disk")
	return nil
}

// sameSignal is how long after the first signal another one is taken for the same: timeout(1) and some shells deliver
// one to the process and to its group.
const sameSignal = 250 * time.Millisecond

// stopSignal returns what is closed by the first SIGTERM, SIGINT or SIGHUP; under nohup the last is ignored. The second one ends
// the process, whatever it is doing: what was acknowledged is on the disk.
func stopSignal(log *slog.Logger, flush func()) <-chan struct{} {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP) // the terminal is closed
	}
	stopped := make(chan struct{})
	go func() {
		s := <-signals
		first := time.Now()
		log.Info("shutting down; a second signal exits at once", "signal", s.String())
		close(stopped)
		for s := range signals {
			if time.Since(first) > sameSignal {
				log.Error("exiting at once", "signal", s.String())
				flush()
				os.Exit(1)
			}
		}
	}()
	return stopped
}
