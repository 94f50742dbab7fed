package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"sync"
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
		Long: "Run a broker until SIGTERM, SIGINT or SIGHUP. The broker then hands its leaderships to other nodes, finishes the\n" +
			"requests in progress, flushes its logs and exits with status 0. A second signal makes it exit immediately with\n" +
			"status 1, which has the effect of a crash. See docs/durability.md for the records that survive one.\n\n" +
			"Configuration sources, from lowest to highest precedence:\n" +
			"  1. --dev\n" +
			"  2. the file given with --config\n" +
			"  3. environment variables (MILLRACE_LOG_RETENTION_MS sets log.retention.ms)\n" +
			"  4. --data-dir, --listen, --http and --join\n" +
			"  5. --set\n" +
			"  6. dynamic configs set at run time, for example with kafka-configs",
		Example: "  millrace serve --dev\n  millrace serve --join 10.0.0.1:9092\n  millrace serve --config /etc/millrace/millrace.properties --set log.retention.hours=24",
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
	cmd.Flags().StringVar(&logLevel, "log-level", "info", "minimum log `LEVEL`: debug, info, warn or error")
	cmd.Flags().BoolVar(&logJSON, "log-json", false, "log JSON instead of text")
	cmd.Flags().DurationVar(&drain, "drain-timeout", 30*time.Second, "how long shutdown waits for requests in progress before it flushes the logs")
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

// serve runs a node until a signal arrives or the node fails. It returns nil only after a clean shutdown. flush writes
// out the queued log lines.
func serve(cmd *cobra.Command, props map[string]string, log *slog.Logger, flush func(), drain time.Duration) error {
	cfg, warnings, err := config.Load(props)
	if err != nil {
		return err
	}
	for _, w := range warnings {
		log.Warn(w.Message, w.Attrs...)
	}
	// Keep running if the reader of the log goes away. By default, Go exits when stderr is a broken pipe.
	signal.Ignore(syscall.SIGPIPE)
	// Catch signals before starting, so that one sent during a long recovery is not lost.
	stopped := stopSignal(log, flush)

	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	// A start that waits for other nodes may never end, so a signal cancels it.
	cancelOnSignal := sync.OnceFunc(func() {
		go func() {
			<-stopped
			cancel()
		}()
	})
	b, err := broker.Start(ctx, broker.Options{
		Config: cfg, Logger: log, Version: versionString(), Cores: raiseMaxProcs(cfg), Memory: memoryLimit(),
		Starting:  func() { _ = notify("EXTEND_TIMEOUT_USEC=600000000") }, // equal to the unit's TimeoutStartSec
		InCluster: cancelOnSignal,
	})
	if errors.Is(err, context.Canceled) {
		log.Info("stopped before the node had joined its cluster")
		return nil
	}
	if err != nil {
		return err
	}
	printBanner(cmd.OutOrStdout(), b.Config(), b.Report())
	if err := notify("READY=1"); err != nil {
		log.Warn("failed to notify systemd of startup", "err", err)
	}

	var failure error
	select {
	case <-stopped:
	case failure = <-b.Done():
		if errors.Is(failure, broker.ErrDrained) {
			log.Info("broker was drained and has left the cluster; shutting down")
			failure = nil // a service manager would restart the process, which would join again
		} else {
			log.Error("broker failed; shutting down", "err", failure)
		}
	}
	// If this fails, systemd still notices when the process exits.
	_ = notify("STOPPING=1")
	stop, cancelStop := context.WithTimeout(context.Background(), drain)
	defer cancelStop()
	if err := b.Shutdown(stop); err != nil {
		return fmt.Errorf("shutdown: %w", err)
	}
	if failure != nil {
		return failure
	}
	log.Info("shutdown complete; all data is on disk")
	return nil
}

// duplicateSignalWindow is the time after the first signal during which another one counts as a duplicate. timeout(1)
// and some shells signal both the process and its group.
const duplicateSignalWindow = 250 * time.Millisecond

// stopSignal returns a channel that the first SIGTERM, SIGINT or SIGHUP closes. SIGHUP stays ignored under nohup. A
// second signal exits the process immediately, which is as safe as a crash.
func stopSignal(log *slog.Logger, flush func()) <-chan struct{} {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP) // sent when the terminal closes
	}
	stopped := make(chan struct{})
	go func() {
		s := <-signals
		first := time.Now()
		log.Info("shutting down; send a second signal to exit immediately", "signal", s.String())
		close(stopped)
		for s := range signals {
			if time.Since(first) > duplicateSignalWindow {
				log.Error("exiting immediately without a clean shutdown", "signal", s.String())
				flush()
				os.Exit(1)
			}
		}
	}()
	return stopped
}
