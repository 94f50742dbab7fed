package main

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"

	"millrace/tools/millrace/cli"
)

// commandNotFound is the exit status with which a shell reports a missing program.
const commandNotFound = 127

// imitate runs a health check or a command of Testcontainers that has called the program under another name, and returns the
// exit status.
func imitate(argv []string) int {
	if w, ok := parseScriptWait(argv); ok {
		return serveForTestcontainers(w)
	}
	hint := cmp.Or(cli.CommandHint(argv), "see `millrace --help`")
	checks, err := parseHealthChecks(argv, os.ExpandEnv)
	if err != nil {
		cli.PrintError(os.Stderr, fmt.Errorf("%w; for anything else, %s", err, hint))
		return commandNotFound
	}
	for _, c := range checks {
		if err := runHealthCheck(c); err != nil {
			cli.PrintError(os.Stderr, err)
			return 1
		}
	}
	fmt.Fprintln(os.Stderr, "ok; Millrace has only checked that the node is up, and has not run the command;", hint)
	return 0
}

// runHealthCheck also asks /readyz if the address is this container's. A node without an HTTP port is judged by its
// listener alone.
func runHealthCheck(c healthCheck) error {
	conn, err := net.DialTimeout("tcp", c.Address, readyTimeout)
	if err != nil {
		return err
	}
	conn.Close()
	if !c.Ready || !conn.LocalAddr().(*net.TCPAddr).IP.Equal(conn.RemoteAddr().(*net.TCPAddr).IP) {
		return nil
	}
	if err := checkOwnNodeReady(readyPath); !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, cli.ErrNoHTTPPort) {
		return err
	}
	return nil
}
