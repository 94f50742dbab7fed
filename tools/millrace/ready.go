package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"millrace/broker"
	"millrace/broker/base/config"
	"millrace/tools/millrace/cli"

	"github.com/spf13/cobra"
)

const (
	readyPath      = "/readyz"
	readyTimeout   = 5 * time.Second
	maxReadyAnswer = 4 << 10
)

var errNeedsTLS = errors.New("the port serves HTTPS; give a URL that begins with https://")

func readyCommand() *cobra.Command {
	var inSync bool
	cmd := &cobra.Command{
		Use:   "ready [ADDRESS]",
		Short: "Check that a node is ready, for the health check of a container",
		Long: "Ask /readyz of a node. The exit status is 0 if the node is ready, and 1 otherwise.\n\n" +
			"Without ADDRESS, ask the node on this machine.\n" +
			"For HTTPS at an ADDRESS, give a URL, and set SSL_CERT_FILE to the authority's certificate.",
		Example: "  millrace ready\n  millrace ready https://node1.example.org:9644",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			check, path := checkOwnNodeReady, readyPath
			if len(args) > 0 {
				check = func(path string) error { return checkReady(args[0], path) }
			}
			if inSync {
				path += "/in-sync"
			}
			if err := check(path); err != nil {
				return fmt.Errorf("the node is not ready: %w", err)
			}
			fmt.Fprintln(cmd.OutOrStdout(), "ok")
			return nil
		},
	}
	cmd.Flags().BoolVar(&inSync, "in-sync", false, "also require that the node's replicas have caught up, as before the next step of a rolling restart")
	return cmd
}

func checkReady(address, path string) error {
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	return askReady(http.DefaultTransport, strings.TrimSuffix(address, "/")+path)
}

// checkOwnNodeReady asks the node on this machine. If there is none, or its configuration cannot be read, the environment names the port.
func checkOwnNodeReady(path string) error {
	node, nodeErr := findOwnNode()
	if node == nil && nodeErr == nil {
		node, nodeErr = installation{settings: settings{dev: true}}.node()
	}
	if node == nil {
		address := cmp.Or(os.Getenv(config.EnvironmentPrefix+"HTTP_LISTEN"), broker.Configs().BrokerOption("http.listen").Default)
		node = &cli.OwnNode{Config: &config.Broker{HTTPAddr: address}}
	}
	port, err := node.HTTPPort()
	if err != nil {
		return err
	}
	err = askReady(port.Client.Transport, port.URL+path)
	if errors.Is(err, errNeedsTLS) { // a flag or --config has switched it on
		err = askReady(port.Client.Transport, strings.Replace(port.URL, "http:", "https:", 1)+path)
	}
	return cli.ExplainNoNode(err, nodeErr)
}

func askReady(transport http.RoundTripper, url string) error {
	client := http.Client{Transport: transport, Timeout: readyTimeout}
	resp, err := client.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	reason, _ := io.ReadAll(io.LimitReader(resp.Body, maxReadyAnswer)) // the status suffices without it
	if resp.StatusCode == http.StatusBadRequest && bytes.Contains(reason, []byte("HTTPS")) {
		return errNeedsTLS
	}
	return fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(reason))
}
