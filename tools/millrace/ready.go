package main

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"millrace/broker"
	"millrace/broker/base/config"
	"millrace/net/tlsconf"
	"millrace/tools/millrace/environment"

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
			"Without ADDRESS, ask the node on this machine, following http.listen and http.ssl.enable in the environment or in the\n" +
			"image's mounted properties file. For HTTPS at an ADDRESS, give a URL, and set SSL_CERT_FILE to the authority's certificate.",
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

// checkOwnNodeReady asks the node that this environment configures. It does not verify the node's certificate, which rarely
// names the bound address; the request stays on this machine and has no secret.
func checkOwnNodeReady(path string) error {
	address, scheme := broker.Configs().BrokerOption("http.listen").Default, "http://"
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	props := ownProperties()
	cfg, _, err := broker.Configs().Load(props)
	if err != nil { // the node may have flags that complete its configuration
		address = cmp.Or(props["http.listen"], address)
	} else {
		address = cmp.Or(cfg.HTTPAddr, address)
	}
	if err == nil && cfg.HTTPUsesTLS() {
		scheme = "https://"
		if transport.TLSClientConfig.Certificates, err = ownCertificates(cfg); err != nil {
			return err
		}
	}
	if host, port, err := net.SplitHostPort(address); err == nil && host == "" { // a node that is bound to loopback needs a host
		address = net.JoinHostPort("127.0.0.1", port)
	}
	err = askReady(transport, scheme+address+path)
	if errors.Is(err, errNeedsTLS) { // a flag or --config has switched it on
		return askReady(transport, "https://"+address+path)
	}
	return err
}

// ownProperties returns the configs that serve would have without flags, as far as they can be read.
func ownProperties() map[string]string {
	workDir, _ := os.Getwd() // without it, a file with a relative path is reported as missing
	resolved, err := environment.Resolve(environment.Sources{Environ: os.Environ(), Root: os.DirFS("/"), WorkDir: workDir})
	if err != nil {
		return map[string]string{"http.listen": os.Getenv(config.EnvironmentPrefix + "HTTP_LISTEN")}
	}
	return resolved.Properties
}

// ownCertificates returns the node's certificates if its HTTP port requires one of each client.
func ownCertificates(cfg *config.Broker) ([]tls.Certificate, error) {
	settings := cfg.OnListener(config.HTTPListener).TLS()
	if !strings.EqualFold(settings.ClientAuth, "required") {
		return nil, nil
	}
	stores, err := tlsconf.Load(settings)
	if err != nil {
		return nil, err
	}
	return stores.Client("").Certificates, nil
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
