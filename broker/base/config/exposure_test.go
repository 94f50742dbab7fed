package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestListenersWithoutAuthenticationAreReported(t *testing.T) {
	b, warnings, err := Load(map[string]string{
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
	_, warnings, err := Load(map[string]string{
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
	for _, o := range brokerRows {
		if !isSecurityKey(o.Name) && o.Type != Class || !o.Unused || harmless.MatchString(o.Name) {
			continue
		}
		if _, _, err := Load(map[string]string{o.Name: "com.example.Custom"}); err == nil || !strings.Contains(err.Error(), "does not support") {
			t.Errorf("%s has no effect, and does not stop the start: %v", o.Name, err)
		}
	}
}

func TestAMistypedSecurityConfigStopsTheStart(t *testing.T) {
	for _, key := range strings.Fields(`ssl.client.auht authorizer.class listener.name.a.ssl.clientauth listener.name.a.plain.sasl.jaas
		remote.storage.keyfile remote.storage.key remote.storage.encryption.key.file remote.store.key.file backup.interval
		http.ssl.enabled http.tls.enable http.oidc.issuer http.trusted.proxy http.api.enabled listener
		authoriser.class.name superusers SSL_CLIENT_AUTH listner.name.a.ssl.client.auth listener.name.a.sll.client.auth`) {
		if _, _, err := Load(map[string]string{key: "x"}); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: %v", key, err)
		}
	}
	mustLoad(t, map[string]string{"security.protocol": "SSL", "sasl.mechanism": "PLAIN"})
	mustLoad(t, map[string]string{"remote.storage.enable": "true", "http.port": "1", "producer.ssl.keystore.type": "JKS"})
	mustLoad(t, map[string]string{"num.partition": "1"})
}

// A client must not make a node open a file or a URL, or run code (CVE-2025-27817, CVE-2025-27818, CVE-2025-27819,
// CVE-2023-25194, CVE-2023-33246). Whoever adds a dynamic config with free text must review it and list it here.
func TestNoDynamicConfigNamesAFileURLOrClass(t *testing.T) {
	reviewed := []string{
		"cordoned.log.dirs",                        // must be among log.dirs
		"errors.deadletterqueue.topic.name.prefix", // only compared with topic names
		"max.connections.per.ip.overrides",         // addresses
	}
	b := mustLoad(t, nil)
	for _, o := range brokerRows {
		for _, name := range []string{o.Name, "listener.name.plaintext." + o.Name, "listener.name.plaintext.plain." + o.Name} {
			for _, value := range []string{"/etc/passwd", "http://169.254.169.254/", "com.sun.security.auth.module.JndiLoginModule"} {
				if b.ValidateDynamic(map[string]string{name: value}, true) == nil && !IgnoredAtRunTime(name) && !slices.Contains(reviewed, name) {
					t.Errorf("%s=%s takes effect at run time", name, value)
				}
			}
		}
	}
}
