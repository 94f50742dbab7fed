package cli

import (
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"millrace/broker/security/clientlogin"
	"millrace/net/certs"
	"millrace/net/sasl"
	"millrace/tools/client/display"

	"millrace/tools/client/admin"
)

func securityInitCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "init HOST[:PORT]...",
		Short: "Create an authority, certificates, an administrator and the configs of a new cluster",
		Long: "Write all files for a new cluster with TLS, logins and ACLs. Name each node by the address at which clients and the\n" +
			"other nodes reach it. The nodes become the voters, so name one, three or five. No file is ever overwritten.\n\n" +
			"A node uses four ports from PORT (9092) on: for clients with a password, for the controller, for replication, and\n" +
			"for clients with a certificate.",
		Example: "  millrace security init 10.0.0.1 10.0.0.2 10.0.0.3\n  millrace security init localhost:9092 localhost:9192 localhost:9292 --dir trial",
		Args:    arguments(1, unlimited),
	}
	i := addIssuerFlags(cmd)
	cmd.Flags().StringArrayVar(&i.aliases, "alias", nil, "make the nodes' certificates valid for `HOST` too, which may begin with *.; may be repeated")
	return offline(cmd, func(s *session, args []string) error {
		for _, alias := range i.aliases {
			if !hostName.MatchString(strings.TrimPrefix(alias, "*.")) {
				return fmt.Errorf("invalid alias %q; write a host name without a port, such as kafka.example.org or *.example.org", alias)
			}
		}
		nodes, err := parseNodeAddresses(args)
		if err != nil {
			return err
		}
		files, err := i.clusterFiles(nodes)
		if err != nil {
			return err
		}
		return i.createFiles(s, files, "Copy each node's directory to its machine, and run this in it:\n"+
			"  millrace serve --config server.properties\n"+
			"Then administer the cluster:\n"+
			"  export "+profileVariable+"="+display.ShellWord(i.path(adminProfile))+"\n"+
			"  millrace cluster status")
	})
}

// clusterFiles makes the authority, and returns the files of a new cluster.
func (i *issuer) clusterFiles(nodes []nodeAddress) (files []issuedFile, err error) {
	// The random part keeps the authorities of two clusters apart in one trust store.
	if i.authority, err = certs.NewAuthority("Millrace authority "+rand.Text()[:8], time.Now().Add(authorityLifetime)); err != nil {
		return nil, err
	}
	client := i.connection(addressesAt(nodes, loginPort))
	client.login.Mechanism = clientlogin.ScramSHA512
	superUser := client
	superUser.login.User, superUser.login.Password = adminUser, rand.Text()
	files = []issuedFile{
		{i.path(authorityKeyFile), "the authority's key; keep it off the nodes", nil, i.authority.KeyPEM, secretFile},
		{i.path(authorityFile), "the authority's certificate, which clients trust", &i.authority.TLS.Leaf.NotAfter, i.authority.CertPEM, publicFile},
		{i.path(adminProfile), "profile with the password of " + adminUser + ", who may do anything", nil, superUser.profile(), secretFile},
		{i.path(clientProfile), "profile without a login, as a start for Kafka's clients", nil, client.profile(), secretFile},
	}
	start, err := firstStartConfig(nodes, superUser.login)
	if err != nil {
		return nil, err
	}
	for n, a := range nodes {
		ofNode, err := i.nodeFiles(n+1, a, start)
		if err != nil {
			return nil, err
		}
		files = append(files, ofNode...)
	}
	return files, nil
}

// firstStartConfig returns the configs with which the first nodes form a cluster that has an administrator.
func firstStartConfig(nodes []nodeAddress, superUser clientlogin.Login) (string, error) {
	var voters, credentials []string
	for n, a := range nodes {
		voters = append(voters, fmt.Sprintf("%d@%s", n+1, a.at(controllerPort)))
	}
	for _, mechanism := range []string{clientlogin.ScramSHA512, clientlogin.ScramSHA256} {
		c, err := sasl.NewCredential(mechanism, superUser.Password, admin.ScramIterations)
		if err != nil {
			return "", err
		}
		credentials = append(credentials, sasl.FormatUser(superUser.User, mechanism, c))
	}
	return "controller.quorum.voters=" + strings.Join(voters, ",") + "\n" +
		"# Salted hashes of the first password. They have no effect once the cluster has users.\n" +
		"sasl.scram.initial.credentials=" + strings.Join(credentials, ";") + "\n", nil
}
