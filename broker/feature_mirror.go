package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror"
	"millrace/broker/feature/mirror/leader"
	"millrace/broker/feature/mirror/source"
	"millrace/net/server"
)

func (b *Broker) newMirrorService() *mirror.Service {
	return mirror.New(mirror.Options{
		Leaders: leader.Options{
			Image: b.meta.Image, Replicas: b.replicas, Change: b.client.ChangeMirror, Call: b.calls.Call,
			Forward: func(req kmsg.Request) kmsg.Response { return b.forwarder.Forward(server.Client{}, req) },
			Slots:   b.decompressionSlots, AdmitDelayed: b.delay.AdmitCopied, NowMs: b.clock.NowMs, Logger: b.log,
		},
		Memory: source.NewMemory(b.memory.Mirrors, b.memory.Frame),
		Coordinator: func(group string) (int32, bool) {
			node, found := b.groups.Find(group, b.config.Cluster.InterBrokerListener)
			return node.ID, found
		},
		MayDescribe: func(c server.Client, topic string) bool {
			return b.authorizer.Permits(c, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, topic)
		},
	})
}
