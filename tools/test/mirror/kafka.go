package mirror

import (
	"context"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"millrace/bench/load/launch"
	"millrace/net/certs"
	"millrace/tools/test/rig"
)

const (
	nodeCount      = 3
	kafkaClusterID = "MirrorSuiteKafkaSourcA"
	// smallJVM favours a quick start over peak speed.
	smallJVM = "-Xmx384m -XX:TieredStopAtLevel=1 -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote -Dlog4j2.disableJmx=true"
)

// bothSettings apply to Kafka and to Millrace.
var bothSettings = []string{
	"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "group.initial.rebalance.delay.ms=0",
	"broker.session.timeout.ms=12000", // a busy machine must not change leaders
}

var kafkaSettings = []string{
	"process.roles=broker,controller", "controller.listener.names=CONTROLLER", "inter.broker.listener.name=PLAINTEXT",
	"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL",
	"default.replication.factor=3", "min.insync.replicas=2", "auto.create.topics.enable=false", "auto.leader.rebalance.enable=false",
	"log.cleaner.backoff.ms=1000", "log.cleaner.dedupe.buffer.size=8388608", "log.initial.task.delay.ms=1000",
	"num.io.threads=4", "num.network.threads=1",
	// The defaults start elections on a busy machine.
	"controller.quorum.fetch.timeout.ms=8000", "controller.quorum.election.timeout.ms=3000",
}

// authorizerSettings let the clients of the plaintext listeners do everything.
var authorizerSettings = []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"}

// kafka is the source of all mirrors.
type kafka struct {
	cluster
	// Set if the nodes also have a listener with TLS and SCRAM, and an authorizer.
	secureAddr, authorityFile string
}

// newKafka installs Kafka and prepares its nodes.
func newKafka(ctx context.Context, dir, version string, secured bool) (*kafka, error) {
	script := []string{"env", "PEERS_KAFKA_VERSION=" + version, "KAFKA_HEAP_OPTS=" + smallJVM, "TOOL_HEAP_OPTS=" + smallJVM, launch.Script}
	install := exec.CommandContext(ctx, script[0], append(script[1:], "install", "kafka")...)
	if out, err := install.CombinedOutput(); err != nil { // before three nodes would each install it
		return nil, fmt.Errorf("install Kafka: %w\n%s", err, out)
	}
	addrs := make([]struct{ client, controller, secure string }, nodeCount)
	var unset []*string
	for i := range addrs {
		unset = append(unset, &addrs[i].client, &addrs[i].controller, &addrs[i].secure)
	}
	if err := errors.Join(os.MkdirAll(dir, 0o755), rig.FindPorts(unset...)); err != nil {
		return nil, err
	}
	var voters []string
	for i, a := range addrs {
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, a.controller))
	}
	k := &kafka{cluster: cluster{Cluster: &rig.Cluster{}, name: "Kafka"}}
	settings := slices.Concat(bothSettings, kafkaSettings, []string{"controller.quorum.voters=" + strings.Join(voters, ",")})
	if secured {
		more, err := k.secure(dir, addrs[0].secure)
		if err != nil {
			return nil, err
		}
		settings = append(settings, more...)
	}
	for i, a := range addrs {
		n := &rig.Broker{ID: int32(i + 1), Addr: a.client, Data: filepath.Join(dir, fmt.Sprint("node", i+1))}
		listeners := "PLAINTEXT://" + a.client
		if secured {
			listeners += ",SASL_SSL://" + a.secure
		}
		own := []string{fmt.Sprint("node.id=", n.ID), "log.dirs=" + n.Data, "advertised.listeners=" + listeners, "listeners=" + listeners + ",CONTROLLER://" + a.controller}
		if err := os.WriteFile(n.Data+".properties", []byte(strings.Join(append(own, settings...), "\n")+"\n"), 0o644); err != nil {
			return nil, err
		}
		n.Process = launch.NewProcess(fmt.Sprint("Kafka node ", n.ID), n.Data+".log",
			slices.Concat(script, []string{"serve", "kafka", n.Data + ".properties", kafkaClusterID})...)
		k.Nodes = append(k.Nodes, n)
	}
	return k, k.connect()
}

// secure writes the certificates, and returns the settings of the secured listener.
func (k *kafka) secure(dir, addr string) ([]string, error) {
	expires, keystore := time.Now().Add(24*time.Hour), filepath.Join(dir, "node.pem")
	k.secureAddr, k.authorityFile = addr, filepath.Join(dir, "ca.pem")
	authority, err := certs.NewAuthority("test authority", expires)
	if err != nil {
		return nil, err
	}
	node, err := authority.Issue(certs.Request{Subject: pkix.Name{CommonName: "node"}, Hosts: []string{"127.0.0.1"}, NotAfter: expires})
	if err != nil {
		return nil, err
	}
	settings := append([]string{
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + keystore, "sasl.enabled.mechanisms=SCRAM-SHA-512",
		"listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
	}, authorizerSettings...)
	return settings, errors.Join(os.WriteFile(keystore, node.Bundle(), 0o600), os.WriteFile(k.authorityFile, authority.CertPEM, 0o644))
}
