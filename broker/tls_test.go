package broker_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/brokertest"
	"millrace/net/certs/certstest"
)

func TestACertificateIsReplacedUnderLoad(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t)
	first, second := ca.Node("first"), ca.Node("second")
	n := brokertest.Start(t, map[string]string{
		"listeners": "SSL://127.0.0.1:0", "http.listen": "127.0.0.1:0",
		"ssl.keystore.location": first.File, "ssl.truststore.location": ca.File, "ssl.client.auth": "required",
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	config := ca.ClientConfig(ca.Client("alice"))
	cl, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.DialTLSConfig(config), kgo.AllowAutoTopicCreation(),
		kgo.DefaultProduceTopic("t"), kgo.ConsumeTopics("t"), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()

	// awaitMetric produces and consumes until /metrics has the row.
	var sent int
	awaitMetric := func(row string) {
		t.Helper()
		for text := ""; !strings.Contains(text, "millrace_tls_"+row+"\n"); time.Sleep(20 * time.Millisecond) {
			sent++
			value := bytes.Repeat(fmt.Append(nil, sent, " "), 50_000)
			if err := cl.ProduceSync(ctx, kgo.SliceRecord(value)).FirstErr(); err != nil {
				t.Fatalf("waiting for %s: %v", row, err)
			}
			if got := cl.PollFetches(ctx).Records(); len(got) != 1 || !bytes.Equal(got[0].Value, value) {
				t.Fatalf("record %d was not consumed", sent)
			}
			_, text = page(t, n, "/metrics")
		}
	}
	wantServed := func(name string) {
		t.Helper()
		c, err := tls.Dial("tcp", n.Addr, config)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if got := c.ConnectionState().PeerCertificates[0].Subject.CommonName; got != name {
			t.Errorf("a new connection gets the certificate %s, want %s", got, name)
		}
	}
	replace := func(content []byte) {
		if err := os.WriteFile(first.File, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	awaitMetric(fmt.Sprintf(`certificate_expiry_timestamp_seconds{listener="SSL"} %g`, float64(first.TLS.Leaf.NotAfter.Unix())))
	accepted := n.Network().Accepted

	replace(slices.Concat(second.CertPEM, first.KeyPEM))
	awaitMetric(`reload_failing{listener="SSL"} 1`)
	wantServed("first")
	await(t, "the log gives the reason", func() bool {
		return strings.Contains(strings.Join(n.LogLines(), "\n"), first.File+": the private key does not match the certificate")
	})

	replace(second.Bundle())
	awaitMetric(`reloads_total{listener="SSL"} 1`)
	awaitMetric(`reload_failing{listener="SSL"} 0`)
	wantServed("second")
	if more := n.Network().Accepted - accepted; more > 2 {
		t.Errorf("%d connections were opened, but only 2 by the test: the client has reconnected", more)
	}
}

func TestATLSListenerWithoutACertificateStopsTheStart(t *testing.T) {
	n := brokertest.New(t, []string{t.TempDir()}, map[string]string{"listeners": "SSL://127.0.0.1:0"})
	if err := n.TryStart(t); err == nil || !strings.Contains(err.Error(), "set ssl.keystore.location") {
		t.Errorf("got %v", err)
	}
}
