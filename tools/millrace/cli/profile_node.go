package cli

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"millrace/broker/base/config"
	"millrace/broker/base/metrics/status"
	"millrace/broker/security/clientlogin"
	"millrace/net/textfile"
	"millrace/tools/client/admin"
	"millrace/tools/client/health"
	"millrace/tools/millrace/profile"
)

// findNode asks a broker for the address of its HTTP port. An id of -1 means the broker that the session is connected to.
func (s *session) findNode(id int32) (*profile.Node, error) {
	cluster, err := health.FetchStatus(s.ctx, s.client, status.Query{})
	if err != nil {
		return nil, err
	}
	if id < 0 {
		seed, err := health.FetchNodeStatus(s.ctx, admin.Seed(s.client), status.Query{})
		if err != nil {
			return nil, fmt.Errorf("broker %s: %w", s.brokers[0], err)
		}
		id = seed.ID
	}
	const giveAddress = "give the node's HTTP address with --http"
	i := slices.IndexFunc(cluster.Nodes, func(n status.Node) bool { return n.ID == id })
	if i < 0 {
		return nil, fmt.Errorf("there is no broker %d; for a node that is only a controller, %s", id, giveAddress)
	}
	broker := cluster.Nodes[i]
	switch {
	case broker.Error != "":
		return nil, fmt.Errorf("broker %d: %s; %s", id, broker.Error, giveAddress)
	case broker.HTTPURL == "":
		return nil, fmt.Errorf("broker %d has no HTTP port; set http.listen", id)
	}
	host, _, _ := net.SplitHostPort(broker.Address)
	address := reachableURL(broker.HTTPURL, host)
	node, err := s.connection.reachNode(s.ctx, address, host)
	if err == nil && (node.NodeID != id || node.ClusterID != cluster.ID) { // every machine has its own loopback address
		err = fmt.Errorf("%s is another node", address)
	}
	if err != nil {
		return nil, fmt.Errorf("broker %d serves HTTP at %s: %w; run this command on that broker's machine, or %s", id, broker.HTTPURL, err, giveAddress)
	}
	return node, nil
}

// reachableURL replaces the host of a port that is bound to all addresses. Without TLS, a node serves profiles only over loopback.
func reachableURL(bound, advertisedHost string) string {
	scheme, address, _ := strings.Cut(bound, "://")
	at, err := netip.ParseAddrPort(address)
	if err != nil || !at.Addr().IsUnspecified() {
		return bound
	}
	if scheme == "http" {
		advertisedHost = "127.0.0.1"
	}
	return scheme + "://" + net.JoinHostPort(advertisedHost, fmt.Sprint(at.Port()))
}

// reachPort reaches the node at an address that the user has given, or for "" the node on this machine. That node's credentials go only
// to its configured address, which is also tried if the user's address fails and seems to mean it.
func (s *session) reachPort(address string) (*profile.Node, error) {
	own := s.connection.node
	if own == nil {
		node, err := s.connection.reachNode(s.ctx, address, "")
		return node, ExplainNoNode(err, s.connection.nodeErr)
	}
	if address != "" {
		_, port, _ := net.SplitHostPort(own.Config.HTTPAddr)
		bare := strings.TrimPrefix(strings.TrimPrefix(address, "http://"), "https://")
		meansOwn := bare == own.Config.HTTPAddr || config.IsLoopback(bare) && strings.HasSuffix(bare, ":"+port)
		if node, err := (connection{}).reachNode(s.ctx, address, ""); err == nil || !meansOwn {
			return node, err
		}
	}
	port, err := own.HTTPPort()
	if err != nil {
		return nil, err
	}
	return port.Reach(s.ctx)
}

// reachNode uses the connection's TLS settings and login for an HTTP port. The node's certificate must be for serverName, or if
// that is empty for the host of address.
func (c connection) reachNode(ctx context.Context, address, serverName string) (*profile.Node, error) {
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	parsed, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	loaded, err := readCredentials(c, c.tls.Load)
	if err != nil {
		return nil, err
	}
	port := profile.Port{URL: parsed.Scheme + "://" + parsed.Host, Client: &http.Client{
		Transport:     &http.Transport{TLSClientConfig: loaded.Client(cmp.Or(serverName, parsed.Hostname())), DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	if port.Authorization, err = httpAuthorization(c.login); err != nil {
		return nil, err
	}
	return port.Reach(ctx)
}

// httpAuthorization returns the login as the value of an Authorization header, or "".
func httpAuthorization(l clientlogin.Login) (string, error) {
	switch l.Mechanism {
	case "":
		return "", nil
	case clientlogin.GSSAPI:
		return "", errors.New("the HTTP port takes no Kerberos ticket; give --user NAME or --token-file FILE")
	case clientlogin.OAuthBearer:
		token, err := textfile.Read(l.TokenFile)
		return "Bearer " + strings.TrimSpace(token), err
	}
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(l.User+":"+l.Password)), nil
}

// checkSameCluster keeps a bundle from describing another cluster than that of its node.
func (s *session) checkSameCluster(node *profile.Node) error {
	resp, err := admin.DescribeCluster(s.ctx, admin.Seed(s.client))
	if err == nil && resp.ClusterID != node.ClusterID {
		return fmt.Errorf("broker %s belongs to another cluster; name one of the node's cluster with --brokers", s.brokers[0])
	}
	return err
}
