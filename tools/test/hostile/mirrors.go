package hostile

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/net/wire"
	"millrace/tools/test/rig"
)

const mirrorName = "hostile"

// mirrorAttacks creates a mirror of a source that behaves well except during its attacks.
func mirrorAttacks(ctx context.Context, c *cluster, d *tenantData) (attacks []attack, err error) {
	if c.source, err = startSource(d); err != nil {
		return nil, err
	}
	create := mirrors.Command{Verb: mirrors.Create, Settings: mirrors.Settings{Source: []string{c.source.listener.Addr().String()}}}
	create.Settings.Groups.Include = []string{"*"}
	resp, err := rig.Ask[*kmsg.DescribeConfigsResponse](ctx, c.Nodes[0].Addr, mirrors.CommandCall.Request(mirrorName, create))
	outcome, err := mirrors.CommandCall.Read(resp, err)
	if err == nil && len(outcome.Obstacles) > 0 {
		err = errors.New(outcome.Obstacles[0].Message)
	}
	if err != nil {
		return nil, fmt.Errorf("create the mirror: %w", err)
	}
	add := func(name string, h habit, req kmsg.Request) {
		attacks = append(attacks, sending("mirrors: "+name, h, func() []byte { return frameOf(req, 0) }))
	}
	ask := func(name string, kind kmsg.ConfigResourceType, query any) {
		add(name, inTurn, untypedRequest(kind, mirrorName, query))
	}
	ask("ask for the status", mirrors.StatusCall.Type, mirrors.Query{Detail: mirrors.WithPartitions})
	ask("fail over", mirrors.CommandCall.Type, mirrors.Command{Verb: mirrors.Failover})
	ask("send the longest filter", mirrors.CommandCall.Type,
		mirrors.Command{Verb: mirrors.Promote, Topics: mirrors.Filter{Include: slices.Repeat([]string{"*"}, 8000)}})
	ask("pose as a broker", mirror.NodeCall.Type, map[string]any{"probe": create.Settings})
	add("produce to a copy", inTurn, d.produce(copiedTopic, d.bombs[manyRecords], 100))
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.ReplicaID, fetch.MaxBytes = 12, wire.MirrorReplica, math.MaxInt32
	for _, topic := range []string{copiedTopic, jobsTopic, viewTopic} {
		p := kmsg.NewFetchRequestTopicPartition()
		p.PartitionMaxBytes = math.MaxInt32
		fetch.Topics = append(fetch.Topics, kmsg.FetchRequestTopic{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}})
	}
	add("fetch like a mirror, and never read", neverRead, fetch)
	for _, b := range behaviours {
		attacks = append(attacks, attack{name: "mirrors: the source " + string(b), rounds: 12, prepare: func() func(context.Context, *cluster, int, string) {
			return func(ctx context.Context, c *cluster, _ int, _ string) { c.source.behave(ctx, b) }
		}})
	}
	return attacks, nil
}
