package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"millrace/bench/load/payload"
	"millrace/bench/load/result"
)

const (
	kcat = "kcat"
	// cliLineBytes includes the newline.
	cliLineBytes = 100
)

// commandLineClient is a program that produces its standard input and prints a topic. The topic follows the arguments.
type commandLineClient struct {
	name             string
	produce, consume []string
}

// measureCLI compares the millrace command with kcat, each with its defaults. The topic has one replica, so that the
// clients and not the brokers are the limit.
func (s *clusterSuite) measureCLI(ctx context.Context, n *nodes) error {
	if _, err := exec.LookPath(kcat); err != nil {
		return fmt.Errorf("%w; install it, for example with apt install kcat", err)
	}
	millrace := cmp.Or(os.Getenv("MILLRACE_BIN"), "bin/millrace")
	lines := recordsOf(s.cliGB, cliLineBytes)
	// kcat is given the count, because it notices the end of a topic only after an empty fetch has timed out.
	clients := []commandLineClient{
		{ours, []string{millrace, "produce", "-b", n.addr}, []string{millrace, "consume", "-b", n.addr}},
		{kcat, []string{kcat, "-P", "-b", n.addr, "-t"}, []string{kcat, "-C", "-q", "-c", fmt.Sprint(lines), "-o", "beginning", "-b", n.addr, "-t"}},
	}
	input, err := writeLines(filepath.Join(n.dir, "lines"), lines)
	defer os.Remove(input.path)
	if err != nil {
		return err
	}
	for round := 1; round <= n.o.rounds; round++ {
		for _, c := range clients {
			topic := n.newTopic()
			if err := command(ctx, millrace, "topic", "create", topic, "-b", n.addr, "--partitions", "1", "--replicas", "1"); err != nil {
				return err
			}
			if err := c.measure(ctx, n.rows, round, topic, input); err != nil {
				return err
			}
			if err := n.o.remove(ctx, n.peer, work{partitions: 1}, topic); err != nil {
				return err
			}
		}
		slices.Reverse(clients)
	}
	return nil
}

// lineFile is a file of lines of cliLineBytes.
type lineFile struct {
	path     string
	lines    int64
	checksum uint32
}

func writeLines(path string, lines int64) (lineFile, error) {
	values, err := payload.Values("logs", cliLineBytes-1)
	if err != nil {
		return lineFile{}, err
	}
	f, err := os.Create(path)
	if err != nil {
		return lineFile{}, err
	}
	sum := crc32.NewIEEE()
	w := bufio.NewWriter(io.MultiWriter(f, sum))
	for i, value := range values {
		values[i] = append(bytes.ReplaceAll(value, []byte("\n"), []byte(" ")), '\n')
	}
	for i := range lines {
		w.Write(values[i%int64(len(values))]) // Flush returns any error
	}
	err = errors.Join(w.Flush(), f.Sync(), f.Close())
	return lineFile{path, lines, sum.Sum32()}, err
}

// measure produces the input, consumes it through a pipe, and checks that the output equals the input.
func (c commandLineClient) measure(ctx context.Context, r *rows, round int, topic string, input lineFile) error {
	run := func(phase string, args []string, in io.Reader, out io.Writer) error {
		cmd := exec.CommandContext(ctx, args[0], slices.Concat(args[1:], []string{topic})...)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = in, out, os.Stderr
		start := time.Now()
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("%s with %s: %w", phase, c.name, err)
		}
		x := result.Phase{Phase: phase, Partitions: 1, Size: cliLineBytes, Records: input.lines, Seconds: time.Since(start).Seconds()}
		x.MBPerS, x.ClientCPUS = x.GB()*1000/x.Seconds, (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
		if sum, ok := out.(hash.Hash32); ok && sum.Sum32() != input.checksum {
			x.Errors, x.FirstError = 1, "the consumed lines differ from the input"
		}
		fmt.Fprintf(os.Stderr, "cli, %s: %s %.0f MB/s, %.2f client CPU s\n", c.name, phase, x.MBPerS, x.ClientCPUS)
		return r.add(row{Scenario: "cli", Peer: c.name, Round: round, Time: start, Phase: x})
	}
	f, err := os.Open(input.path)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := run("produce", c.produce, f, nil); err != nil {
		return err
	}
	unix.Sync() // write-back would otherwise compete with the consumer
	return run("consume", c.consume, nil, crc32.NewIEEE())
}
