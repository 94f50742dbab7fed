package security

import (
	"maps"

	"millrace/broker/base/config"
	"millrace/net/sasl"
	"millrace/net/server"
)

// httpUsers says who may log in at the HTTP port. Many can reach that port who cannot reach the listeners between nodes, so it
// must not accept the credentials of those.
type httpUsers struct {
	// listeners check the passwords and tokens. They are the SASL listeners for clients. A node without any uses its other SASL
	// listeners, for the stored users and the tokens that it shares with the brokers.
	listeners []string
	borrowed  bool            // listeners are those between nodes
	ofNodes   map[string]bool // the JAAS users that only the listeners between nodes have
}

func newHTTPUsers(cfg *config.Broker) httpUsers {
	u, ofClients := httpUsers{ofNodes: map[string]bool{}}, map[string]bool{}
	for _, name := range cfg.SASLListeners() {
		users := u.ofNodes
		if !cfg.IsOnlyForNodes(name) {
			u.listeners, users = append(u.listeners, name), ofClients
		}
		o, _ := cfg.SASL(name) // NewLogins reports an error
		for user := range o.Passwords {
			users[user] = true
		}
	}
	maps.DeleteFunc(u.ofNodes, func(user string, _ bool) bool { return ofClients[user] })
	if len(u.listeners) == 0 {
		u.listeners, u.borrowed = cfg.SASLListeners(), true
	}
	return u
}

// RefuseNode returns a *sasl.Failure if a name is one that nodes have. Nodes that do not log in are anonymous.
func (l *Logins) RefuseNode(user string) error {
	if l.IsOwnUser(user) || l.http.ofNodes[user] || server.UserType+user == server.Anonymous.Name {
		return &sasl.Failure{User: user, Reason: "the name is reserved for the cluster's nodes"}
	}
	return nil
}
