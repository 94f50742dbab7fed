//go:build long

package suite

import (
	"context"
	"encoding/binary"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/brokertest"
)

// hangingConn drops the first DeleteTopics request of all connections that share dropped.
type hangingConn struct {
	net.Conn
	dropped *atomic.Bool
}

func (c hangingConn) Write(request []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.DeleteTopics && !c.dropped.Swap(true) {
		return len(request), nil
	}
	return c.Conn.Write(request)
}

func TestTheTopicIsDeletedAlthoughABrokerHangs(t *testing.T) {
	var dropped atomic.Bool
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, addr)
		return hangingConn{c, &dropped}, err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(brokertest.Start(t, nil).Addr), kgo.Dialer(dial), kgo.RequestTimeoutOverhead(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	topic := newTopic(client)
	if _, err := topic.create(t.Context(), Plan{Partitions: 1, Replicas: 1}); err != nil {
		t.Fatal(err)
	}
	if err := topic.delete(t.Context()); err != nil {
		t.Fatal(err)
	}
	if topics, err := kadm.NewClient(client).ListTopics(t.Context()); err != nil || topics.Has(topic.name) {
		t.Errorf("the topics are %v: %v", topics.Names(), err)
	}
}
