package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"millrace/broker/feature/schema/schemaconfig"

	"github.com/spf13/cobra"
)

const localNodes = 3

// localCluster describes three nodes on 127.0.0.1. Each port is the first of three consecutive ones.
type localCluster struct {
	dir                            string
	port, controllerPort, httpPort int
	schemaPort                     int // 0 for a cluster without a schema registry
	set                            []string
}

func localClusterCommand() *cobra.Command {
	var c localCluster
	cmd := &cobra.Command{
		Use:   "local-cluster",
		Short: "Run a cluster of three nodes on this machine, for development",
		Long: "Run three nodes on 127.0.0.1, each a broker and a controller in a process of its own, until Ctrl-C.\n" +
			"You can kill a node to watch a failover, and start it again with the command that is printed.",
		Example: "  millrace local-cluster\n  millrace local-cluster --schema-port 8081",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
			defer stop()
			return c.run(ctx, cmd.OutOrStdout())
		},
	}
	f := cmd.Flags()
	f.StringVar(&c.dir, "data-dir", "data-cluster", "store the nodes' configuration files and data in `DIR`")
	f.IntVar(&c.port, "port", 9092, "first of three `PORT`s for clients")
	f.IntVar(&c.controllerPort, "controller-port", 9192, "first of three `PORT`s for the metadata quorum")
	f.IntVar(&c.httpPort, "http-port", 9644, "first of three `PORT`s for the console, the HTTP API and metrics")
	f.IntVar(&c.schemaPort, "schema-port", 0, "first of three `PORT`s for the schema registry, which is off without this flag")
	f.StringArrayVar(&c.set, "set", nil, "set a config on all nodes, as `KEY=VALUE`; may be repeated")
	return cmd
}

// run starts the nodes and returns when all have exited.
func (c *localCluster) run(ctx context.Context, out io.Writer) error {
	if err := dropRootFor(c.dir); err != nil {
		return err
	}
	ctx, stopNodes := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stopNodes()

	ready, exited := make(chan struct{}, localNodes), make(chan error, localNodes)
	var summary, bootstrap, consoles []string
	for i := range localNodes {
		cmd, err := c.command(ctx, i)
		if err != nil {
			return err
		}
		output, err := cmd.StdoutPipe()
		if err != nil {
			return err
		}
		cmd.Stderr = cmd.Stdout
		if err := cmd.Start(); err != nil {
			return fmt.Errorf("start node %d: %w", i+1, err)
		}
		running.Go(func() {
			copyNodeOutput(out, output, i+1, ready)
			_ = cmd.Wait() // the error repeats ProcessState
			fmt.Fprintf(out, "[%d] ended: %s\n", i+1, cmd.ProcessState)
			exited <- fmt.Errorf("node %d did not start", i+1)
		})
		bootstrap = append(bootstrap, fmt.Sprintf("127.0.0.1:%d", c.port+i))
		consoles = append(consoles, fmt.Sprintf("http://127.0.0.1:%d/", c.httpPort+i))
		summary = append(summary, fmt.Sprintf("  node %d   pid %d   %s\n", i+1, cmd.Process.Pid, strings.Join(cmd.Args, " ")))
	}
	for range localNodes {
		select {
		case <-ready:
		case err := <-exited:
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
	}
	fmt.Fprintf(out, "\nThe cluster is ready. Press Ctrl-C to stop it.\n%s  console  %s\n  bootstrap.servers=%s\n\n",
		strings.Join(summary, ""), strings.Join(consoles, "  "), strings.Join(bootstrap, ","))
	for range localNodes {
		<-exited
	}
	if ctx.Err() == nil {
		return errors.New("all nodes have exited")
	}
	return nil
}

// command writes the configuration file of the node with index i, and returns the command that runs the node until ctx
// ends.
func (c *localCluster) command(ctx context.Context, i int) (*exec.Cmd, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	dir, err := filepath.Abs(c.dir)
	if err != nil {
		return nil, err
	}
	var voters []string
	for j := range localNodes {
		voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", j+1, c.controllerPort+j))
	}
	lines := []string{
		"# Written by millrace local-cluster at each start.",
		fmt.Sprintf("node.id=%d", i+1),
		"process.roles=broker,controller",
		fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d", c.port+i, c.controllerPort+i),
		"controller.listener.names=CONTROLLER",
		"controller.quorum.voters=" + strings.Join(voters, ","),
		fmt.Sprintf("http.listen=127.0.0.1:%d", c.httpPort+i),
		fmt.Sprintf("log.dirs=%s/node%d", dir, i+1),
		"group.initial.rebalance.delay.ms=0",
	}
	if c.schemaPort != 0 {
		lines = append(lines, fmt.Sprintf("%s=127.0.0.1:%d", schemaconfig.RegistryListener, c.schemaPort+i))
	}
	lines = append(lines, c.set...)
	file := fmt.Sprintf("%s/node%d.properties", dir, i+1)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, program, "serve", "--config", file)
	cmd.Env = append(os.Environ(), "STATE_DIRECTORY="+dir) // whoever removes the directory wants a new cluster
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	// In a process group of its own, the node gets Ctrl-C once, from this program.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	return cmd, nil
}

// copyNodeOutput copies a node's output with its ID before each line, and reports the first line of its banner.
func copyNodeOutput(out io.Writer, output io.Reader, id int, ready chan<- struct{}) {
	lines := bufio.NewReader(output)
	for {
		line, err := lines.ReadString('\n')
		if err != nil {
			return
		}
		fmt.Fprintf(out, "[%d] %s", id, line)
		if strings.HasPrefix(line, "millrace ") && strings.Contains(line, ", ready in ") {
			ready <- struct{}{}
		}
	}
}
