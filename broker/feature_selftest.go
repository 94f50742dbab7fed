package broker

import (
	"context"
	"fmt"
	"net"
	"slices"

	"millrace/broker/base/extension"
	"millrace/broker/base/extension/hardware"
	"millrace/broker/feature/selftest"
	"millrace/net/peer"
	"millrace/replication/election"
)

// selfTestFeature wires the self-test, which measures the disks and the network between the brokers. Its methods are the
// steps of the interface feature (features.go), which the node calls as it starts and stops.
type selfTestFeature struct {
	noSteps
	b       *Broker
	service selftest.Service
	cancel  context.CancelFunc // ends a test in progress; nil until open
}

// calls lists the feature's admin calls: one runs a self-test, and one returns the last result.
func (*selfTestFeature) calls() []extension.Kind {
	return []extension.Kind{hardware.RunCall.Kind(), hardware.LastCall.Kind()}
}

func (f *selfTestFeature) open(Options) error {
	dial := func(ctx context.Context, id int32) (net.Conn, error) {
		return f.b.client.DialBroker(ctx, id, peer.SelfTest)
	}
	f.service = selftest.Service{Brokers: f.healthyBrokers, Dial: dial, Logger: f.b.log}
	f.service.Running, f.cancel = context.WithCancel(f.b.running)
	// Other brokers dial this one for a network test. Have Broker.servePeer pass their connections to ServeLink.
	f.b.seams.serveTestLink = f.service.ServeLink
	return nil
}

func (f *selfTestFeature) connect(Options)               { f.service.Status = f.b.status.Current }
func (f *selfTestFeature) handlers() []extension.Handler { return f.service.Handlers() }

func (f *selfTestFeature) stop() {
	if f.cancel != nil {
		f.cancel()
	}
}

// healthyBrokers returns the IDs of all brokers. It fails if any broker is fenced or unreachable, if this node is not ready,
// or if this node's replicas have not caught up.
func (f *selfTestFeature) healthyBrokers() (ids []int32, err error) {
	for _, broker := range f.b.meta.Image().Brokers {
		if broker.Status == election.Fenced || slices.Contains(f.b.client.Unreachable(), broker.ID) {
			return nil, fmt.Errorf("broker %d is down or unreachable", broker.ID)
		}
		ids = append(ids, broker.ID)
	}
	err = f.b.checkInSync()
	return ids, err
}
