package rig

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// dialTimeout bounds a connection attempt, including its TLS handshake.
const dialTimeout = 2 * time.Second

// clientTLS is nil for plaintext. It belongs to the process, because a test program has one cluster.
var clientTLS atomic.Pointer[tls.Config]

// UseTLS makes Dial, and so every client with ClientOptions, connect with config from now on.
func UseTLS(config *tls.Config) { clientTLS.Store(config) }

// DialOptions returns the options, if any, that a client needs to connect.
func DialOptions() []kgo.Opt {
	if clientTLS.Load() == nil {
		return nil
	}
	return []kgo.Opt{kgo.Dialer(Dial)}
}

// Dial connects to a listener for clients.
func Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: dialTimeout}
	if config := clientTLS.Load(); config != nil {
		return (&tls.Dialer{NetDialer: dialer, Config: config}).DialContext(ctx, network, addr)
	}
	return dialer.DialContext(ctx, network, addr)
}

// Get returns the body of an HTTP response. Any status but 200 is an error.
func Get(ctx context.Context, address string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s: %s", address, resp.Status, body)
	}
	return body, err
}
