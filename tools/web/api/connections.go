package api

import (
	"math"

	"millrace/broker/base/extension/connections"
	"millrace/tools/client/admin"
)

func (a *api) listConnections(r *request) (any, error) {
	q := connections.Query{
		User: r.text("user"), ClientID: r.text("client_id"), IP: r.text("ip"), Topic: r.text("topic"), Limit: r.integer("limit", 100, 1, 1000),
	}
	if node := r.integer("node", -1, 0, math.MaxInt32); node >= 0 {
		q.Node = new(int32(node))
	}
	client, err := r.sharedClient()
	if err != nil {
		return nil, err
	}
	return admin.ListConnections(r.ctx, client, q)
}

func (a *api) closeConnection(r *request) (any, error) {
	id := r.name("connection")
	client, err := r.sharedClient()
	if err != nil {
		return nil, err
	}
	_, err = admin.CloseConnection(r.ctx, client, id)
	return r.noContent(err)
}
