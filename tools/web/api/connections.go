package api

import (
	"math"
	"net/http"

	"millrace/tools/web/api/brokers"
)

func (a *api) listConnections(r *request) (any, error) {
	q := brokers.ConnectionQuery{
		User: r.text("user"), ClientID: r.text("client_id"), IP: r.text("ip"), Topic: r.text("topic"), Limit: r.integer("limit", 100, 1, 1000),
	}
	if node := r.integer("node", -1, 0, math.MaxInt32); node >= 0 {
		q.Node = new(int32(node))
	}
	if r.invalid != nil {
		return nil, r.invalid
	}
	return brokers.Connections(r.ctx, q)
}

func (a *api) closeConnection(r *request) (any, error) {
	id := r.name("connection")
	if r.invalid != nil {
		return nil, r.invalid
	}
	if err := brokers.CloseConnection(r.ctx, id); err != nil {
		return nil, err
	}
	r.w.WriteHeader(http.StatusNoContent)
	return nil, nil
}
