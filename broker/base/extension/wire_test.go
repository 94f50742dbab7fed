package extension_test

import (
	"encoding/json"
	"testing"

	"millrace/broker/base/extension/connections"
	"millrace/broker/base/extension/counts"
	"millrace/broker/base/extension/extensiontest"
	"millrace/broker/base/extension/hardware"
	"millrace/broker/base/extension/lagtime"
	"millrace/broker/base/extension/workers"
	"millrace/broker/base/metrics/status"
	"millrace/net/wire/wiretest"
)

func TestMessagesMatchTheGoldenBytes(t *testing.T) {
	g := wiretest.Open(t)
	extensiontest.Check(g, "count", counts.Call)
	extensiontest.Check(g, "lag time", lagtime.Call)
	extensiontest.Check(g, "topic traffic", status.TopicCall)
	extensiontest.Check(g, "queue history", status.QueueCall)
	extensiontest.Check(g, "list workers", workers.Call)
	extensiontest.Check(g, "list connections", connections.ListCall)
	extensiontest.Check(g, "close connection", connections.CloseCall)
	extensiontest.Check(g, "self-test", hardware.RunCall)
	extensiontest.Check(g, "last self-test", hardware.LastCall)

	g.Bytes("status resource type", []byte{byte(status.NodeRequest.Type)})
	wiretest.CheckJSON(g, "status query", wiretest.Filled[status.Query]())
	answer, err := json.Marshal(wiretest.Filled[status.Node]())
	if err != nil {
		t.Fatal(err)
	}
	g.Bytes("status answer", answer)
}
