package clustertest

import (
	"encoding/base64"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"millrace/broker/base/config"
)

func TestUsersAndTokensReachEveryBroker(t *testing.T) {
	t.Parallel()
	c, _ := startSecured(t, Options{Controllers: 1, Props: map[string]string{
		"sasl.scram.initial.credentials": "SCRAM-SHA-512=[name=admin,password=first]", "delegation.token.secret.key": "key",
	}}, config.SASLPlaintext, "SCRAM-SHA-512")
	connect := func(n *Node, auth scram.Auth) *kgo.Client {
		client, err := kgo.NewClient(kgo.SeedBrokers(c.addr(n, internalPorts)), kgo.SASL(auth.AsSha512Mechanism()))
		Must(t, err)
		t.Cleanup(client.Close)
		return client
	}
	logsIn := func(n *Node, auth scram.Auth) bool {
		_, err := connect(n, auth).SeedBrokers()[0].Request(t.Context(), &kmsg.MetadataRequest{})
		return err == nil
	}
	first := scram.Auth{User: "admin", Pass: "first"}
	admin := kadm.NewClient(connect(c.Node(1), first))
	token, err := admin.CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{})
	if err != nil || token.Owner.Name != "admin" {
		t.Fatalf("got a token of %v, and %v", token.Owner, err)
	}
	altered, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "admin", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "second"}})
	Must(t, err)
	Must(t, altered.Error())
	for _, n := range c.Brokers {
		c.Await("the new password works", func() bool { return logsIn(n, scram.Auth{User: "admin", Pass: "second"}) })
		if !logsIn(n, scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}) || logsIn(n, first) {
			t.Errorf("node %d refuses the token, or accepts the initial password", n.ID)
		}
		if n.Metric("sasl_logins_total") < 3 {
			t.Errorf("node %d has not counted the logins", n.ID)
		}
	}
}
