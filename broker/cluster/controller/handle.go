package controller

import (
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wire"
)

type handler func(*Controller, server.Client, kmsg.Request) kmsg.Response

func handlerOf[Req kmsg.Request, Resp kmsg.Response](f func(*Controller, server.Client, Req) Resp) handler {
	return func(c *Controller, client server.Client, req kmsg.Request) kmsg.Response {
		return f(c, client, req.(Req))
	}
}

var handlers = map[kmsg.Key]handler{
	kmsg.CreateTopics:               handlerOf((*Controller).CreateTopics),
	kmsg.DeleteTopics:               handlerOf((*Controller).DeleteTopics),
	kmsg.CreatePartitions:           handlerOf((*Controller).CreatePartitions),
	kmsg.AlterConfigs:               handlerOf((*Controller).AlterConfigs),
	kmsg.IncrementalAlterConfigs:    handlerOf((*Controller).IncrementalAlterConfigs),
	kmsg.AlterClientQuotas:          handlerOf((*Controller).AlterClientQuotas),
	kmsg.ElectLeaders:               handlerOf((*Controller).ElectLeaders),
	kmsg.AlterPartitionAssignments:  handlerOf((*Controller).AlterPartitionAssignments),
	kmsg.ListPartitionReassignments: handlerOf((*Controller).ListPartitionReassignments),
	kmsg.UnregisterBroker:           handlerOf((*Controller).UnregisterBroker),
	kmsg.AddRaftVoter:               handlerOf((*Controller).AddRaftVoter),
	kmsg.RemoveRaftVoter:            handlerOf((*Controller).RemoveRaftVoter),
	kmsg.UnregisterController:       handlerOf((*Controller).UnregisterController),
	kmsg.CreateACLs:                 handlerOf((*Controller).CreateACLs),
	kmsg.DeleteACLs:                 handlerOf((*Controller).DeleteACLs),
	kmsg.AlterUserSCRAMCredentials:  handlerOf((*Controller).AlterUserScramCredentials),
	kmsg.CreateDelegationToken:      handlerOf((*Controller).CreateDelegationToken),
	kmsg.RenewDelegationToken:       handlerOf((*Controller).RenewDelegationToken),
	kmsg.ExpireDelegationToken:      handlerOf((*Controller).ExpireDelegationToken),
	kmsg.UpdateFeatures:             handlerOf((*Controller).UpdateFeatures),
}

// Serves reports whether Handle serves the requests with an API key.
func Serves(key int16) bool { return handlers[kmsg.Key(key)] != nil }

// Handle serves any of this package's Kafka requests. It returns meta.ErrNotController, and no response, if nothing was
// written because this node is not the active controller. The request can then be sent to another node.
func (c *Controller) Handle(client server.Client, req kmsg.Request) (kmsg.Response, error) {
	if !c.active() {
		return nil, meta.ErrNotController
	}
	if !Serves(req.Key()) {
		return nil, fmt.Errorf("the controller does not serve %s requests", kmsg.NameForKey(req.Key()))
	}
	resp := handlers[kmsg.Key(req.Key())](c, client, req)
	if saysNotController(resp) {
		return nil, meta.ErrNotController
	}
	return resp, nil
}

// saysNotController reports whether the commit of a request has failed with NOT_CONTROLLER. A request is one commit, so
// one such code holds for all of it. It shows in the response's own error code if there is one, and otherwise in the items.
func saysNotController(resp kmsg.Response) (found bool) {
	if own := reflect.ValueOf(resp).Elem().FieldByName("ErrorCode"); own.IsValid() {
		return own.Int() == int64(kerr.NotController.Code)
	}
	wire.EachErrorCode(resp, func(code int16) { found = found || code == kerr.NotController.Code })
	return found
}
