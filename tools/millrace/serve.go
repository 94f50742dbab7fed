package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"millrace/broker"
	"millrace/broker/base/config"
	"millrace/broker/base/memory"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/node/membership"
	"millrace/net/server"
	"millrace/tools/millrace/cli"
	"millrace/tools/millrace/service"
	"millrace/tools/release"
	"millrace/tools/web"

	"github.com/spf13/cobra"
)

func serveCommand() *cobra.Command {
	var (
		s         settings
		logLevel  string
		drain     time.Duration
		check     bool
		readyLine string
		file      startFile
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
			"  3. environment variables (MILLRACE_LOG_RETENTION_MS sets log.retention.ms; for KAFKA_*, see docs/containers.md)\n" +
			"  4. --data-dir, --listen, --http, --join and --log-json\n" +
			"  5. --set\n" +
			"  6. dynamic configs set at run time, for example with millrace config set",
		Example: "  millrace serve --dev\n  millrace serve --join 10.0.0.1:9092\n  millrace serve --config /etc/millrace/millrace.properties --set log.retention.hours=24",
		Args:    refuseArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			file.path = cmp.Or(file.path, os.Getenv(applyVariable))
			if err := file.check(); err != nil {
				return err
			}
			if check {
				if err := s.becomeOwnNode(cmd); err != nil {
					return err
				}
				return s.check(cmd.Context(), os.Environ(), cmd.OutOrStdout())
			}
			sandbox := service.ReadSandbox()
			zone, zoneErr := zoneVariable("https://kubernetes.default.svc", "/var/run/secrets/kubernetes.io/serviceaccount")
			cfg, warnings, err := s.load(append(zone, os.Environ()...))
			if err != nil {
				return sandbox.Explain(err)
			}
			store := strings.TrimPrefix(tierconfig.StoreOf(cfg).URL, "file://")
			if err := sandbox.CheckPaths(append([]string{store, cfg.Audit.File}, cfg.LogDirs...)...); err != nil {
				return err
			}
			level, err := parseLogLevel(logLevel)
			if err != nil {
				return err
			}
			log, flush := newLogger(level, cfg.LogsJSON(), sandbox.Explain)
			defer flush()
			if !strings.Contains(engines, "ring") {
				log.Warn("this build lacks the io_uring engine; `make build` builds the full program")
			}
			if zoneErr != nil { // an outage of the API server must not keep a node down
				log.Warn("failed to read the zone from Kubernetes; the node has no broker.rack until it restarts", "err", zoneErr)
			}
			for _, w := range warnings {
				log.Warn(w.Message, w.Attrs...)
			}
			return sandbox.Explain(serve(cmd.Context(), cfg, s.storage(), &file, log, level, flush, drain, readyLine))
		},
	}
	s.register(cmd.Flags())
	cmd.Flags().StringVar(&file.path, "apply", "",
		"before the node is ready, apply the definitions in `FILE`, except those that could lose data (default $"+applyVariable+")")
	cmd.Flags().BoolVar(&check, "check", false, "do not start: list what works, what has no effect and what must change, and exit with 1 if something must")
	cmd.Flags().StringVar(&logLevel, "log-level", "info", "minimum log `LEVEL`: debug, info, warn or error; cluster log-level changes it while the node runs")
	cmd.Flags().DurationVar(&drain, "drain-timeout", 30*time.Second, "how long shutdown waits for requests in progress before it flushes the logs")
	cmd.Flags().StringVar(&readyLine, "ready-line", "", "print `TEXT` when the node serves")
	cmd.Flags().Lookup("ready-line").Hidden = true
	return cmd
}

// zoneVariable returns the variable that sets broker.rack to the zone of the machine that the Helm chart names, if it names one.
// Before version 1.35, Kubernetes tells a pod its zone only through the API. account is the directory of the pod's credentials.
func zoneVariable(api, account string) ([]string, error) {
	machine := os.Getenv("RACK_FROM_KUBERNETES_NODE")
	if machine == "" {
		return nil, nil
	}
	token, tokenErr := os.ReadFile(account + "/token")
	authority, authorityErr := os.ReadFile(account + "/ca.crt")
	req, err := http.NewRequest(http.MethodGet, api+"/api/v1/nodes/"+machine, nil)
	if err := errors.Join(tokenErr, authorityErr, err); err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+string(token))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: x509.NewCertPool()}, DisableKeepAlives: true}
	transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(authority)
	resp, err := (&http.Client{Transport: transport, Timeout: 20 * time.Second}).Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("get %s: %s", req.URL, resp.Status)
	}
	var node struct {
		Metadata struct{ Labels map[string]string }
	}
	err = json.NewDecoder(resp.Body).Decode(&node)
	return []string{"MILLRACE_BROKER_RACK=" + node.Metadata.Labels["topology.kubernetes.io/zone"]}, err
}

// refuseArguments is cobra.NoArgs without the argument in the error, because it may be the rest of a secret.
func refuseArguments(_ *cobra.Command, args []string) error {
	if len(args) > 0 {
		return errors.New("serve takes only flags; give a file with --config FILE, and a config with --set 'KEY=VALUE'")
	}
	return nil
}

// clockOffset is broker.Options.ClockOffset. It is nil unless the program was built for tests; see invariants.go.
var clockOffset func() time.Duration

// serve runs a node until a signal arrives or the node fails. It returns nil only after a clean shutdown. flush writes
// out the queued log lines.
func serve(ctx context.Context, cfg *config.Broker, storage membership.Storage, file *startFile, log *slog.Logger, level *slog.LevelVar,
	flush func(), drain time.Duration, readyLine string) error {
	// Keep running if the reader of the log goes away. By default, Go exits when stderr is a broken pipe.
	signal.Ignore(syscall.SIGPIPE)
	// Catch signals before starting, so that one sent during a long recovery is not lost.
	stopped := stopSignal(log, flush)

	systemd := service.NewNotifier(log)
	starting, cancel := context.WithCancel(ctx)
	defer cancel()
	// A start that waits for other nodes may never end, so a signal cancels it.
	cancelOnSignal := sync.OnceFunc(func() {
		go func() {
			<-stopped
			cancel()
		}()
	})
	memoryLimit := memory.Limit()
	memory.LimitHeap(cfg, memoryLimit)
	server.StopGnetPool()
	b, err := broker.Start(starting, broker.Options{
		Config: cfg, Logger: log, LogLevel: level, Version: release.Version(), Cores: raiseMaxProcs(cfg), Memory: memoryLimit,
		ClockOffset: clockOffset,
		Starting:    systemd.Starting,
		InCluster:   cancelOnSignal,
		Pending:     file.pending,
		StateDir:    stateDir(),
		Storage:     storage,
		Web:         web.Applications(),
	})
	if errors.Is(err, context.Canceled) {
		log.Info("stopped before the node had joined its cluster")
		return nil
	}
	if err != nil {
		return err
	}
	printBanner(service.Stdout(), b.Config(), b.Report())
	applying, stopApplying := context.WithCancel(ctx)
	applied := file.apply(applying, b, log, systemd.Starting)

	var failure error
	for running := true; running; {
		select {
		case <-applied:
			applied = nil
			if readyLine != "" {
				fmt.Println(readyLine)
			}
			systemd.Ready(ctx, b.Ping)
		case <-stopped:
			running = false
		case failure = <-b.Done():
			running = false
			if errors.Is(failure, broker.ErrDrained) {
				log.Info("broker was drained and has left the cluster; shutting down")
				failure = nil // a service manager would restart the process, which would join again
			} else {
				log.Error("broker failed; shutting down", "err", failure)
			}
		}
	}
	stopApplying()
	systemd.Stopping()
	stop, cancelStop := context.WithTimeout(context.Background(), drain)
	defer cancelStop()
	slow := time.AfterFunc(slowShutdown, func() {
		log.Warn("the shutdown still waits for requests or for a disk, which may be stalled; a second signal exits at once, which is as safe as a crash")
	})
	defer slow.Stop()
	if err := b.Shutdown(stop); err != nil {
		return fmt.Errorf("shutdown: %w", err)
	}
	if failure != nil {
		return failure
	}
	log.Info("shutdown complete; all data is on disk")
	return nil
}

// slowShutdown is how long a shutdown may take before the log says what it waits for.
const slowShutdown = 15 * time.Second

// stopSignal returns a channel that the first SIGTERM, SIGINT or SIGHUP closes. SIGHUP stays ignored under nohup. A
// second signal exits the process immediately, which is as safe as a crash.
func stopSignal(log *slog.Logger, flush func()) <-chan struct{} {
	stopped := make(chan struct{})
	cli.OnStopSignals(context.Background(), func(s os.Signal) {
		log.Info("shutting down; send a second signal to exit immediately", "signal", s.String())
		close(stopped)
	}, func(s os.Signal) {
		log.Error("exiting immediately without a clean shutdown", "signal", s.String())
		flush()
		os.Exit(1)
	})
	return stopped
}
