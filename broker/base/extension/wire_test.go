package extension_test

import (
	"encoding/json"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension"
	"millrace/broker/base/extension/connections"
	"millrace/broker/base/extension/counts"
	"millrace/broker/base/extension/lagtime"
	"millrace/broker/base/metrics/status"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/queue/purge"
	"millrace/broker/feature/queue/trace"
	"millrace/broker/feature/queue/waiting"
	"millrace/broker/feature/schema/schemas"
	"millrace/broker/feature/tier/tiers"
	"millrace/net/wire/wiretest"
)

func checkExchange[Query, Answer any](g *wiretest.Golden, name string, kind kmsg.ConfigResourceType) {
	request := func(q Query) *kmsg.DescribeConfigsRequest {
		req := extension.NewRequest(kind, "topic", q)
		req.Version = 4
		return req
	}
	wiretest.Check(g, name+" request", wiretest.Filled[Query](), func(q Query) []byte { return request(q).AppendTo(nil) }, func(b []byte) (q Query, err error) {
		req := &kmsg.DescribeConfigsRequest{Version: 4}
		if err = req.ReadFrom(b); err == nil {
			_, err = extension.Decode(req, &q)
		}
		return q, err
	})
	req := request(wiretest.Filled[Query]())
	encode := func(a Answer) []byte { return extension.Respond(req, a, 0, "").AppendTo(nil) }
	wiretest.Check(g, name+" response", wiretest.Filled[Answer](), encode, func(b []byte) (a Answer, err error) {
		resp := &kmsg.DescribeConfigsResponse{Version: 4}
		if err = resp.ReadFrom(b); err == nil {
			err = extension.ReadAnswer(resp, &a)
		}
		return a, err
	})
	g.Bytes(name+" refusal", extension.Respond(req, nil, kerr.InvalidRequest.Code, "message").AppendTo(nil))
}

func TestMessagesMatchTheGoldenBytes(t *testing.T) {
	g := wiretest.Open(t)
	checkExchange[trace.FindQuery, trace.FindAnswer](g, "find", extension.FindResourceType)
	checkExchange[trace.RecordQuery, trace.RecordAnswer](g, "trace", extension.TraceResourceType)
	checkExchange[counts.Query, []counts.Count](g, "count", extension.CountResourceType)
	checkExchange[lagtime.Query, []lagtime.Group](g, "lag time", extension.LagTimeResourceType)
	checkExchange[status.TopicQuery, status.TopicHistory](g, "topic traffic", extension.TopicTrafficResourceType)
	checkExchange[waiting.ListQuery, waiting.ListAnswer](g, "list waiting", extension.ListWaitingResourceType)
	checkExchange[waiting.CancelQuery, []waiting.Outcome](g, "cancel waiting", extension.CancelWaitingResourceType)
	checkExchange[purge.Query, purge.Answer](g, "purge", extension.PurgeResourceType)
	checkExchange[connections.Query, connections.Listing](g, "list connections", extension.ListConnectionsResourceType)
	checkExchange[connections.CloseQuery, connections.Connection](g, "close connection", extension.CloseConnectionResourceType)
	checkExchange[mirrors.Query, []mirrors.Mirror](g, "mirror status", extension.MirrorStatusResourceType)
	checkExchange[mirrors.Command, mirrors.Outcome](g, "mirror command", extension.MirrorCommandResourceType)
	checkExchange[tiers.Query, tiers.Status](g, "tier status", extension.TierStatusResourceType)
	checkExchange[tiers.Query, tiers.Topic](g, "tier topic", extension.TierTopicResourceType)
	checkExchange[tiers.Command, tiers.Outcome](g, "backup command", extension.BackupResourceType)
	checkExchange[schemas.Request, schemas.Response](g, "registry", extension.RegistryResourceType)

	g.Bytes("status resource type", []byte{extension.StatusResourceType})
	wiretest.CheckJSON(g, "status query", wiretest.Filled[status.Query]())
	answer, err := json.Marshal(wiretest.Filled[status.Node]())
	if err != nil {
		t.Fatal(err)
	}
	g.Bytes("status answer", answer)
}
