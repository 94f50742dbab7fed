package brokers

import (
	"context"

	"millrace/broker/extension/connections"
	"millrace/tools/client/admin"
	"millrace/tools/web/pool"
)

// ConnectionQuery selects connections.
type ConnectionQuery = connections.Query

// Connections lists the connections of the brokers' clients.
func Connections(ctx context.Context, q ConnectionQuery) (connections.Listing, error) {
	client, err := pool.CallerOf(ctx).Client()
	if err != nil {
		return connections.Listing{}, err
	}
	return admin.ListConnections(ctx, client, q)
}

// CloseConnection closes a connection that Connections has listed.
func CloseConnection(ctx context.Context, id string) error {
	client, err := pool.CallerOf(ctx).Client()
	if err != nil {
		return err
	}
	_, err = admin.CloseConnection(ctx, client, id)
	return err
}
