package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"time"

	"millrace/tools/millrace/cli"
)

const scriptPollInterval = 50 * time.Millisecond

// serveForTestcontainers waits for a module's script, and runs a broker with its variables. It returns the exit status.
func serveForTestcontainers(w scriptWait) int {
	if w.Greeting != "" {
		fmt.Println(w.Greeting)
	}
	if err := exportScriptVariables(w.Script); err != nil {
		cli.PrintError(os.Stderr, fmt.Errorf("%s: %w", w.Script, err))
		return commandNotFound
	}
	return run([]string{"serve", "--ready-line", kafkaReadyLine})
}

func exportScriptVariables(path string) error {
	script, err := awaitFile(path)
	if err != nil {
		return err
	}
	variables, err := parseStartScript(string(script), containerIP())
	for name, value := range variables {
		err = errors.Join(err, os.Setenv(name, value))
	}
	return err
}

// awaitFile returns the content of a file once it has stopped changing. A container engine creates the file before it
// writes it, and sets its mode last.
func awaitFile(path string) ([]byte, error) {
	for previous := []byte(nil); ; time.Sleep(scriptPollInterval) {
		content, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
			return nil, err
		}
		if len(content) > 0 && bytes.Equal(content, previous) {
			return content, nil
		}
		previous = content
	}
}

// containerIP returns the first IPv4 address at which other containers may reach this one.
func containerIP() string {
	addresses, _ := net.InterfaceAddrs() // without them, only this container is served
	for _, a := range addresses {
		if n, ok := a.(*net.IPNet); ok && n.IP.To4() != nil && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	return "127.0.0.1"
}
