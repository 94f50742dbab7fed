package matrix

import (
	"context"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/net/certs"
	"millrace/tools/test/rig"
)

// controllerSecurity is one way to secure the controller listener. In the configs, DIR stands for the directory of the
// certificates, and NAME for the client's user.
type controllerSecurity struct {
	name         string
	node, client []string
	authorizer   bool
}

const (
	plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule required "
	scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule required "
	nameLogin   = `username="NAME" password="NAME-secret";`
)

var controllerSecurities = []controllerSecurity{
	{name: "plaintext", client: []string{"security.protocol=PLAINTEXT"}},
	{name: "tls", client: []string{"security.protocol=SSL"}},
	{name: "mtls", authorizer: true, node: []string{"ssl.client.auth=required"},
		client: []string{"security.protocol=SSL", "ssl.keystore.type=PEM", "ssl.keystore.location=DIR/NAME.pem"}},
	{name: "plain", authorizer: true,
		node: []string{"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.controller.protocol=PLAIN",
			"listener.name.controller.plain.sasl.jaas.config=" + plainModule +
				`username="node" password="node-secret" user_node="node-secret" user_admin="admin-secret" user_alice="alice-secret";`},
		client: []string{"security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN", "sasl.jaas.config=" + plainModule + nameLogin}},
	{name: "scram", authorizer: true,
		node: []string{"sasl.enabled.mechanisms=SCRAM-SHA-512", "sasl.mechanism.controller.protocol=SCRAM-SHA-512",
			"listener.name.controller.scram-sha-512.sasl.jaas.config=" + scramModule + `username="node" password="node-secret";`},
		client: []string{"security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-512", "sasl.jaas.config=" + scramModule + nameLogin}},
}

// controllerTools runs Apache Kafka's tools with --bootstrap-controller. For each kind of security it starts a cluster of
// its own, whose only broker is stopped before the tools run.
func (m *matrix) controllerTools(ctx context.Context) error {
	if m.cluster == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, adminLimit)
	defer cancel()
	tools, err := startToolRunner(ctx, m.options.clients)
	if err != nil {
		return err
	}
	defer tools.stop()
	for _, s := range controllerSecurities {
		c := &controllerCluster{controllerSecurity: s, dir: filepath.Join(m.dir, "controllers-"+s.name)}
		if c.Cluster, err = rig.NewCluster(m.Binary, c.dir, 0, nil); err != nil {
			return err
		}
		err := c.start(ctx)
		if err == nil {
			c.check(tools, &m.report)
		}
		if err := errors.Join(err, c.Kill()); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

// controllerCluster has the controllers 1 to 3 and the broker 4.
type controllerCluster struct {
	*rig.Cluster
	controllerSecurity
	dir string
}

// start returns when the cluster has the topic "orders" and the SCRAM users, and the broker has stopped.
func (c *controllerCluster) start(ctx context.Context) error {
	var addrs, web [4]string
	if err := errors.Join(c.writeFiles(), rig.FindPorts(&addrs[0], &addrs[1], &addrs[2], &addrs[3], &web[0], &web[1], &web[2], &web[3])); err != nil {
		return err
	}
	sets := append([]string{
		"controller.listener.names=CONTROLLER", fmt.Sprintf("controller.quorum.voters=1@%s,2@%s,3@%s", addrs[0], addrs[1], addrs[2]),
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:" + strings.TrimPrefix(c.client[0], "security.protocol="),
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + c.dir + "/node.pem", "ssl.truststore.type=PEM", "ssl.truststore.location=" + c.dir + "/ca.pem",
	}, c.node...)
	if c.authorizer { // the anonymous user prepares the cluster through the broker
		sets = append(sets, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users=User:ANONYMOUS;User:admin;User:CN=admin")
	}
	for i := range 3 {
		c.Add(addrs[i], web[i], "process.roles=controller", "listeners=CONTROLLER://"+addrs[i])
	}
	broker := c.Add(addrs[3], web[3], "process.roles=broker", "listeners=PLAINTEXT://"+addrs[3])
	c.Set(sets...)
	if err := c.Launch(); err != nil {
		return err
	}
	for _, n := range c.Nodes {
		if err := awaitReady(ctx, n); err != nil {
			return err
		}
	}
	return errors.Join(rig.WithAdmin(broker.Addr, func(adm *kadm.Client) error { return prepareControllerCluster(ctx, adm) }), broker.Stop(ctx))
}

func awaitReady(ctx context.Context, n *rig.Broker) error {
	for {
		if _, err := rig.Get(ctx, "http://"+n.HTTP+"/readyz"); err == nil {
			return nil
		}
		if err := n.StayAlive(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}

func prepareControllerCluster(ctx context.Context, adm *kadm.Client) error {
	_, topicErr := adm.CreateTopic(ctx, 1, 1, nil, "orders")
	var users []kadm.UpsertSCRAM
	for _, name := range []string{"admin", "alice"} {
		users = append(users, kadm.UpsertSCRAM{User: name, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: name + "-secret"})
	}
	altered, err := adm.AlterUserSCRAMs(ctx, nil, users)
	return errors.Join(topicErr, err, altered.Error())
}

// writeFiles writes the certificates and the client configs.
func (c *controllerCluster) writeFiles() error {
	expires := time.Now().Add(24 * time.Hour)
	ca, err := certs.NewAuthority("test authority", expires)
	if err != nil {
		return err
	}
	write := func(name string, content []byte) error {
		return os.WriteFile(filepath.Join(c.dir, name), content, 0o600)
	}
	err = errors.Join(os.MkdirAll(c.dir, 0o755), write("ca.pem", ca.CertPEM))
	config := strings.Join(c.client, "\n") + "\nssl.truststore.type=PEM\nssl.truststore.location=DIR/ca.pem\n"
	for _, name := range []string{"node", "admin", "alice"} {
		pair, issueErr := ca.Issue(certs.Request{Subject: pkix.Name{CommonName: name}, Hosts: []string{"127.0.0.1"}, NotAfter: expires})
		err = errors.Join(err, issueErr, write(name+".pem", pair.Bundle()),
			write(name+".properties", []byte(strings.NewReplacer("DIR", c.dir, "NAME", name).Replace(config))))
	}
	return err
}

// check runs the scripts, each through the next controller.
func (c *controllerCluster) check(tools *toolRunner, r *report) {
	login := func(user string) string { return "--command-config " + filepath.Join(c.dir, user+".properties") + " " }
	run := func(i int, user string, s adminScript) {
		for j := range s.steps {
			s.steps[j].args = login(user) + s.steps[j].args
			s.steps[j].toController = true
		}
		r.cell(s.tool+" on controllers, "+c.name, s.summary, tools.check(s.tool, c.Nodes[i%3].Addr, s.steps))
	}
	for i, s := range controllerScripts() {
		run(i, "admin", s)
	}
	r.cell("kafka-topics on controllers, "+c.name, "--bootstrap-server fails without a time-out", tools.check("kafka-topics", c.Nodes[0].Addr,
		[]toolStep{{args: login("admin") + "--list", output: "UnsupportedVersionException", status: 1}}))
	if !c.authorizer {
		return
	}
	alice := "User:alice"
	if c.name == "mtls" {
		alice = "User:CN=alice"
	}
	run(0, "alice", adminScript{"kafka-metadata-quorum", "a user without rights is refused", []toolStep{
		{args: "describe --status", output: "ClusterAuthorizationException", status: 1},
	}})
	run(1, "admin", adminScript{"kafka-acls", "add, list", []toolStep{
		{args: "--add --cluster --operation Alter --allow-principal " + alice, output: "^Adding ACLs"},
		{args: "--list", output: "principal=" + alice + `, host=\*, operation=ALTER`},
	}})
	run(2, "alice", adminScript{"kafka-metadata-quorum", "a user with Alter is served", []toolStep{
		{args: "describe --status", output: "LeaderId: [123] ", eventually: true},
	}})
}

func controllerScripts() []adminScript {
	alter := func(entity, key, value string) []toolStep {
		return []toolStep{
			{args: "--alter --add-config " + key + "=" + value + entity, output: "^Completed updating"},
			{args: "--describe" + entity, output: key + "=" + value, eventually: true},
			{args: "--alter --delete-config " + key + entity, output: "^Completed updating"},
			{args: "--describe" + entity, without: key, eventually: true},
		}
	}
	return []adminScript{
		{"kafka-metadata-quorum", "describe --status and --replication", []toolStep{
			{args: "describe --status", output: `LeaderId: [123] .*CurrentVoters: \[(\{"id": [123], [^}]*"CONTROLLER://127.0.0.1:\d+"\]\}(, )?){3}\]`},
			{args: "describe --replication", output: `Leader( [123] \S+ \d+ 0 \d+ \d+ Follower){2}`, eventually: true},
		}},
		{"kafka-configs", "the default of all brokers", alter(" --entity-type brokers --entity-default", "log.retention.ms", "7200000")},
		{"kafka-configs", "a controller", alter(" --entity-type brokers --entity-name 2", "log.cleaner.backoff.ms", "300")},
		{"kafka-configs", "a stopped broker, a topic", []toolStep{
			{args: "--alter --add-config log.cleaner.backoff.ms=300 --entity-type brokers --entity-name 4", output: "^Completed updating"},
			{args: "--alter --add-config retention.ms=7200000 --entity-type topics --entity-name orders", output: "^Completed updating"},
		}},
		{"kafka-features", "describe, upgrade", []toolStep{
			{args: "describe", output: "Feature: metadata.version SupportedMinVersion: 4.4-IV2 SupportedMaxVersion: 4.4-IV2 FinalizedVersionLevel: 4.4-IV2 "},
			{args: "upgrade --feature metadata.version=33", output: "metadata.version was upgraded to 33"},
		}},
		{"kafka-reassign-partitions", "list", []toolStep{{args: "--list", output: "^No partition reassignments found"}}},
	}
}
