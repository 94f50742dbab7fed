package broker_test

import (
	"encoding/base64"
	"net/http"
	"testing"

	"millrace/broker/brokertest"
	"millrace/broker/config"
	"millrace/net/certs/certstest"
)

func TestProfilesAndLogsNeedAUserWhoMayAlterTheCluster(t *testing.T) {
	ca := certstest.New(t)
	n := brokertest.Start(t, map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms": "SCRAM-SHA-256",
		"sasl.scram.initial.credentials": "SCRAM-SHA-256=[name=admin,password=right];SCRAM-SHA-256=[name=alice,password=right]",
		"authorizer.class.name":          config.StandardAuthorizer, "super.users": "User:admin;User:CN=operator;User:ANONYMOUS",
		"http.listen": "127.0.0.1:0", "http.ssl.enable": "true", "listener.name.http.ssl.client.auth": "requested",
		"listener.name.http.ssl.keystore.location": ca.Node("node").File, "ssl.truststore.location": ca.File,
	})
	for _, c := range []struct {
		login       string
		certificate []certstest.Identity
		want        int
	}{
		{"", nil, 401},
		{"admin:wrong@", nil, 401},
		{"alice:right@", nil, 403},
		{"admin:right@", nil, 200},
		{"", []certstest.Identity{ca.Client("alice")}, 403},
		{"", []certstest.Identity{ca.Client("operator")}, 200},
	} {
		for _, path := range []string{"/debug/pprof/", "/debug/logs"} {
			req, err := http.NewRequest(http.MethodGet, "https://"+c.login+n.Report().HTTP+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			if path != "/debug/logs" { // which needs the login on this machine too
				req.Header.Set("X-Forwarded-For", "192.0.2.1")
			}
			transport := &http.Transport{TLSClientConfig: ca.ClientConfig(c.certificate...), DisableKeepAlives: true}
			resp, err := (&http.Client{Transport: transport}).Do(req)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if resp.StatusCode != c.want {
				t.Errorf("%s: login %q with %d certificates: status %d, want %d", path, c.login, len(c.certificate), resp.StatusCode, c.want)
			}
		}
	}
}

func TestUnsignedTokensOfAListenerDoNotOpenTheHTTPPort(t *testing.T) {
	ca := certstest.New(t)
	n := brokertest.Start(t, map[string]string{
		"http.ssl.enable": "true", "listener.name.http.ssl.keystore.location": ca.Node("node").File,
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms": "OAUTHBEARER", "http.listen": "127.0.0.1:0",
	})
	encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) + "." }
	req, err := http.NewRequest(http.MethodGet, "https://"+n.Report().HTTP+"/debug/logs", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+encode(`{"alg":"none"}`)+encode(`{"sub":"admin","exp":4102444800}`))
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: ca.ClientConfig(), DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusUnauthorized {
		t.Errorf("got the status %d", resp.StatusCode)
	}
}
