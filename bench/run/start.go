package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/load/launch"
	"millrace/bench/load/result"
	"millrace/net/wait"
)

const (
	// startMs bounds the time from the start of the process to its first answer to Metadata.
	startMs = 100
	// The phases of the start scenario.
	firstStart, secondStart = "start", "restart"
	// The settings of the start scenario. A new node listens longer for a cluster that counts it as a member if it is reachable.
	onLoopback, reachable = "on loopback", "reachable"
)

// measureStarts times a start with no data, and a restart after a clean shutdown. It runs the binary directly, because
// launch.Script takes longer than the node.
func measureStarts(ctx context.Context, n *nodes) error {
	p := n.o.newPeer(0, the(ours)[0])
	defer os.RemoveAll(p.dir)
	return alternate(n.o.rounds, onLoopback, reachable, func(round int, setting string) error {
		if err := os.RemoveAll(p.dir); err != nil {
			return err
		}
		for _, phase := range []string{firstStart, secondStart} {
			took, err := timeStart(ctx, p, setting)
			if err != nil {
				return err
			}
			x := result.Phase{Phase: phase, Seconds: took.Seconds()}
			if err := n.rows.add(row{Scenario: "start", Setting: setting, Peer: ours, Round: round, Time: time.Now(), Phase: x}); err != nil {
				return err
			}
		}
		return nil
	})
}

// timeStart starts a node, waits for its first answer to Metadata, and stops it.
func timeStart(ctx context.Context, p *peer, setting string) (time.Duration, error) {
	args := []string{"serve", "--data-dir", filepath.Join(p.dir, "data"), "--listen", p.addr, "--http", fmt.Sprint("127.0.0.1:", p.port+launch.HTTPOffset)}
	for _, s := range p.sets {
		args = append(args, "--set", s)
	}
	if setting == reachable { // the address is reserved for documentation
		args = append(args, "--set", fmt.Sprint("advertised.listeners=PLAINTEXT://192.0.2.1:", p.port))
	}
	var log bytes.Buffer
	cmd := exec.CommandContext(ctx, cmp.Or(os.Getenv("MILLRACE_BIN"), "bin/millrace"), args...)
	cmd.Stderr = &log
	began := time.Now()
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	err := wait.ForSuccess(ctx, patience, time.Millisecond, func(ctx context.Context) error {
		conn, err := net.Dial("tcp", p.addr) // a Kafka client would pause after a refusal
		if err != nil {
			return err
		}
		defer conn.Close()
		m, err := ask[*kmsg.MetadataResponse](ctx, p.addr, kmsg.NewPtrMetadataRequest())
		if err == nil && len(m.Brokers) == 0 {
			return errors.New("the metadata has no broker")
		}
		return err
	})
	took := time.Since(began)
	if err := errors.Join(err, cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
		return 0, fmt.Errorf("start and stop a node: %w; its log: %s", err, &log)
	}
	return took, nil
}
