package cli

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"millrace/broker/base/config"
	"millrace/broker/feature/tier/tierconfig"
)

func securityAddNodeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "add-node ID HOST[:PORT]",
		Short: "Create the certificate and the config of a further node",
		Long: "Create the certificate and the config of a node with an unused ID. The node joins through the nodes that\n" +
			clientProfile + " lists. The running nodes need no change.",
		Example: "  millrace security add-node 4 10.0.0.4",
		Args:    arguments(2, 2),
	}
	return offline(cmd, addIssuerFlags(cmd).addNode)
}

func (i *issuer) addNode(s *session, args []string) error {
	id, err := strconv.ParseUint(args[0], 10, 31)
	if err != nil {
		return fmt.Errorf("invalid node ID %q; give a number that no node has", args[0])
	}
	a, err := parseNodeAddress(args[1])
	if err != nil {
		return err
	}
	nodes, err := i.loadCluster()
	if err != nil {
		return err
	}
	files, err := i.nodeFiles(int(id), a, config.JoinKey+"="+strings.Join(addressesAt(nodes, controllerPort), ",")+"\n")
	if err != nil {
		return err
	}
	return i.createFiles(s, files, "Add the configs that you have added on the other nodes, such as "+tierconfig.StoreURL+
		", to server.properties.\n"+
		"Copy "+i.path(nodeDir(int(id)))+" to the node's machine, and run this in it:\n  millrace serve --config server.properties\n"+
		"If it replaces a node, update bootstrap.servers in all profiles and clients.")
}

func securityAddClientCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "add-client NAME",
		Short:   "Create a certificate and a profile for a client",
		Long:    "Create a certificate with which a client is the user CN=NAME, and a profile that uses it. The client needs no password.",
		Example: "  millrace security add-client billing\n  millrace acl allow CN=billing consume --topic orders --group billing",
		Args:    arguments(1, 1),
	}
	return offline(cmd, addIssuerFlags(cmd).addClient)
}

// clientName is a name that needs no escaping in a path or in a distinguished name.
var clientName = regexp.MustCompile(`^\w[\w.@-]*$`)

func (i *issuer) addClient(s *session, args []string) error {
	name := args[0]
	if !clientName.MatchString(name) {
		return fmt.Errorf("invalid name %q; use letters, digits and _ . @ -", name)
	}
	if strings.EqualFold(name, nodeName) {
		return fmt.Errorf("%s is the name of the nodes, which may do anything; choose another", name)
	}
	nodes, err := i.loadCluster()
	if err != nil {
		return err
	}
	keyStore, err := i.keyStore(i.path("clients", name+".pem"), name)
	if err != nil {
		return err
	}
	c := i.connection(addressesAt(nodes, certificatePort))
	c.tls["ssl.keystore.type"] = "PEM"
	if c.tls["ssl.keystore.location"], err = filepath.Abs(keyStore.Path); err != nil {
		return err
	}
	files := []issuedFile{keyStore, {i.path("clients", name+profileSuffix), "profile that uses them", nil, c.profile(), secretFile}}
	return i.createFiles(s, files, "Give the client its rights with `millrace acl allow CN="+name+"`.")
}
