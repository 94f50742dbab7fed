package config

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

func TestListenersWithoutAuthenticationAreReported(t *testing.T) {
	b, warnings, err := core.Load(map[string]string{
		"node.id": "1", "controller.quorum.voters": "1@10.0.0.1:7", "controller.listener.names": "VOTERS",
		"listeners":                      "LOCAL://127.0.0.1:1,OPEN://:2,TLS://:3,OPTIONAL://:4,MUTUAL://:5,VOTERS://:7",
		"listener.security.protocol.map": "LOCAL:PLAINTEXT,OPEN:PLAINTEXT,TLS:SSL,OPTIONAL:SSL,MUTUAL:SSL,VOTERS:SSL",

		"listener.name.optional.ssl.client.auth": "requested", "listener.name.mutual.ssl.client.auth": "required",
	})
	if err != nil {
		t.Fatal(err)
	}
	const want = "OPEN://:2,TLS://:3,OPTIONAL://:4,VOTERS://:7"
	if got := *b.UnauthenticatedEntry().Value; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if n := strings.Count(fmt.Sprint(warnings), "WITHOUT AUTHENTICATION"); n != 4 {
		t.Errorf("%d warnings: %v", n, warnings)
	}
}

func TestAControllerListenerThatOnlyRequestsCertificatesIsReported(t *testing.T) {
	_, warnings, err := core.Load(map[string]string{
		"node.id": "1", "process.roles": "controller", "controller.quorum.voters": "1@10.0.0.1:7", "controller.listener.names": "VOTERS",
		"listeners": "VOTERS://:7", "listener.security.protocol.map": "VOTERS:SSL", "ssl.client.auth": "requested",
	})
	if err != nil || !strings.Contains(fmt.Sprint(warnings), "WITHOUT AUTHENTICATION: any client can delete topics") {
		t.Errorf("got %v and the warnings %v", err, warnings)
	}
}

// A security config that is accepted without effect must be one whose absence weakens nothing.
func TestNoSecurityConfigIsIgnored(t *testing.T) {
	harmless := regexp.MustCompile(`^(` + strings.Join([]string{
		`sasl\.kerberos\.(kinit\.cmd|min\.time\.before\.relogin|ticket\.renew\..*)`, // a node gets new tickets with its keytab
		// With these a broker gets tokens for itself, but OAUTHBEARER between nodes stops the start.
		`sasl\.login\.(refresh|retry|connect|read)\..*`,
		`sasl\.oauthbearer\.(assertion\..*|client\.credentials\..*|token\.endpoint\.url|scope|jwt\.retriever\.class)`,
		`sasl\.oauthbearer\.(scope\.claim\.name|jwks\.endpoint\.retry\..*)`,            // no rule uses scopes
		`ssl\.(protocol|(key|trust)manager\.algorithm|secure\.random\.implementation)`, // they choose among a JVM's implementations
		`ssl\.(key|keystore|truststore)\.(filename|credentials)`,                       // Kafka ignores them too
		`ssl\.allow\.(dn|san)\.changes`,                                                // for key stores that are named at run time
		`delegation\.token\.expiry\.check\.interval\.ms`,                               // every login checks the expiry
		`group\.streams\.topology\.description\.plugin\.class`,                         // only describes
	}, "|") + `)$`)
	for _, o := range core.Broker.Options {
		if !isSecurityKey(o.Name) && o.Type != Class || !o.Unused || harmless.MatchString(o.Name) {
			continue
		}
		if _, _, err := core.Load(map[string]string{o.Name: "com.example.Custom"}); err == nil ||
			!strings.Contains(err.Error(), "does not support") {
			t.Errorf("%s has no effect, and does not stop the start: %v", o.Name, err)
		}
	}
}
