package cli

import (
	"fmt"
	"math"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"millrace/broker/base/config"
)

const (
	adminUser = "admin"
	// nodeName is the common name in the certificates of all nodes. With one principal for them, a further node needs no
	// change to the super.users of the others. Clients tell nodes apart by the hosts in the certificates.
	nodeName = "millrace-node"
)

// A secured node has four consecutive ports. These are their distances from the first.
const (
	loginPort = iota
	controllerPort
	internalPort
	certificatePort
	securedPorts
)

const defaultPort = 9092

// nodeAddress is a node's host and its first port.
type nodeAddress struct {
	host string
	port int
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9_]([A-Za-z0-9_.-]*[A-Za-z0-9])?$`)

// parseNodeAddress reads HOST or HOST:PORT.
func parseNodeAddress(text string) (a nodeAddress, err error) {
	a = nodeAddress{strings.Trim(text, "[]"), defaultPort}
	if host, port, err := net.SplitHostPort(text); err == nil {
		a.host = host
		a.port, _ = strconv.Atoi(port) // 0 is refused below
	}
	ip, err := netip.ParseAddr(a.host)
	if err != nil && !hostName.MatchString(a.host) || ip.IsUnspecified() || ip.Zone() != "" || a.port < 1 || a.port+securedPorts-1 > math.MaxUint16 {
		return a, fmt.Errorf("invalid node address %q; write the HOST or HOST:PORT at which clients and other nodes reach the node", text)
	}
	return a, nil
}

// at returns the address of one of the node's ports.
func (a nodeAddress) at(port int) string { return net.JoinHostPort(a.host, strconv.Itoa(a.port+port)) }

func addressesAt(nodes []nodeAddress, port int) []string {
	return convert(nodes, func(a nodeAddress) string { return a.at(port) })
}

// checkPorts returns an error if two nodes would use the same port.
func checkPorts(nodes []nodeAddress) error {
	for i, a := range nodes {
		for _, b := range nodes[:i] {
			if a.host == b.host && max(a.port-b.port, b.port-a.port) < securedPorts {
				return fmt.Errorf("the nodes at %s and %s would share a port; each uses %d in a row, so write %s", b.at(0), a.at(0), securedPorts, b.at(10))
			}
		}
	}
	return nil
}

const nodeConfigText = `# Written by millrace security. Paths are relative to the directory in which the node is started.
node.id=%d
process.roles=broker,controller
log.dirs=data

# CLIENT takes passwords, and CERTIFICATE takes client certificates. Only nodes need to reach the other two.
listeners=CLIENT://%s,CONTROLLER://%s,INTERNAL://%s,CERTIFICATE://%s
listener.security.protocol.map=CLIENT:SASL_SSL,CONTROLLER:SSL,INTERNAL:SSL,CERTIFICATE:SSL
controller.listener.names=CONTROLLER
inter.broker.listener.name=INTERNAL

ssl.keystore.type=PEM
ssl.keystore.location=node.pem
ssl.truststore.type=PEM
ssl.truststore.location=ca.pem
ssl.client.auth=required
listener.name.client.ssl.client.auth=none
listener.name.http.ssl.client.auth=none
sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256,PLAIN

authorizer.class.name=` + config.StandardAuthorizer + `
super.users=User:` + adminUser + `;User:CN=` + nodeName + `

`

// nodeDir returns the name of a node's directory.
func nodeDir(id int) string { return fmt.Sprintf("node%d", id) }

// nodeFiles returns all that a node needs. start is the part of its config that says how it finds the cluster.
func (i *issuer) nodeFiles(id int, a nodeAddress, start string) ([]issuedFile, error) {
	keyStore, err := i.keyStore(i.path(nodeDir(id), "node.pem"), nodeName, append([]string{a.host}, i.aliases...)...)
	text := fmt.Sprintf(nodeConfigText, id, a.at(loginPort), a.at(controllerPort), a.at(internalPort), a.at(certificatePort)) + start
	return []issuedFile{
		{i.path(nodeDir(id), "server.properties"), "config of the node at " + a.at(loginPort), nil, []byte(text), secretFile},
		keyStore,
		{i.path(nodeDir(id), authorityFile), "the authority's certificate", nil, i.authority.CertPEM, publicFile},
	}, err
}

// loadCluster loads the authority, and returns the addresses in the directory's profile for clients.
func (i *issuer) loadCluster() (nodes []nodeAddress, err error) {
	if err := i.load(); err != nil {
		return nil, err
	}
	c, err := loadProfile(i.path(clientProfile))
	if err != nil {
		return nil, err
	}
	if len(c.brokers) == 0 {
		return nil, fmt.Errorf("%s has no bootstrap.servers; list the cluster's nodes there", i.path(clientProfile))
	}
	return parseNodeAddresses(c.brokers)
}

func parseNodeAddresses(texts []string) (nodes []nodeAddress, err error) {
	for _, text := range texts {
		a, err := parseNodeAddress(text)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, a)
	}
	return nodes, checkPorts(nodes)
}
