package access

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire"
)

// onCluster returns the rule of an API that needs one operation on the cluster. fill makes the refusal.
func onCluster(key kmsg.Key, op operation, fill func(resp kmsg.Response, code int16)) Rule {
	return Rule{key.Int16(), func(c caller, _ kmsg.Request) decision { return refuseIf(c.need(op, cluster), fill) }}
}

// itemsOnCluster is onCluster for an API whose refusal also has the code for each item of the request.
func itemsOnCluster(key kmsg.Key, op operation) Rule {
	return Rule{key.Int16(), func(c caller, req kmsg.Request) decision { return refuseItemsIf(c.need(op, cluster), req) }}
}

// refuseItemsIf is refuseIf with err at the top level and in each item.
func refuseItemsIf(err *kerr.Error, req kmsg.Request) decision {
	return refuseIf(err, func(resp kmsg.Response, code int16) {
		setError(resp, code)
		(&wire.Refuser{Code: code}).AddEntries(resp, req)
	})
}

// The rules of the APIs that move leaders and replicas, or change the members and features of the cluster.
var (
	ElectLeaders               = itemsOnCluster(kmsg.ElectLeaders, alter)
	AlterPartitionAssignments  = itemsOnCluster(kmsg.AlterPartitionAssignments, alter)
	ListPartitionReassignments = onCluster(kmsg.ListPartitionReassignments, describe, setError)
	DescribeQuorum             = onCluster(kmsg.DescribeQuorum, describe, setError)
	UpdateFeatures             = onCluster(kmsg.UpdateFeatures, alter, setError)
	UnregisterBroker           = onCluster(kmsg.UnregisterBroker, alter, setError)
	UnregisterController       = onCluster(kmsg.UnregisterController, alter, setError)
	AddRaftVoter               = onCluster(kmsg.AddRaftVoter, alter, setError)
	RemoveRaftVoter            = onCluster(kmsg.RemoveRaftVoter, alter, setError)
)
