package config

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"
)

const plainModule = kafkaSecurity + "plain.PlainLoginModule"

func saslProps(pairs ...string) map[string]string {
	props := map[string]string{"listeners": "SASL_PLAINTEXT://127.0.0.1:9092,PLAINTEXT://127.0.0.1:9094"}
	for i := 0; i < len(pairs); i += 2 {
		props[pairs[i]] = pairs[i+1]
	}
	return props
}

func TestJAASOptions(t *testing.T) {
	got, err := ParseJAAS(plainModule + ` REQUIRED /* a; comment */ username="a b" password = 'p;"w' // another
		user_bob="q\"\\\t//" debug=true "user_c@d"="";`)
	want := map[string]string{"username": "a b", "password": `p;"w`, "user_bob": "q\"\\\t//", "debug": "true", "user_c@d": ""}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %q and %v", got, err)
	}
}

func TestJAASEscapesAreThoseOfJava(t *testing.T) {
	got, err := ParseJAAS(plainModule + ` required password="\101\60x\477\8\"\\1";`)
	if want := `A0x'78"\1`; err != nil || got["password"] != want {
		t.Errorf("got %q, %v; want %q", got["password"], err, want)
	}
}

func TestOAuthKeysAreReadWithTheStoresOfTheJAASOptions(t *testing.T) {
	b, _, err := core.Load(saslProps(mechanismsKey, "OAUTHBEARER", jwksKey, "https://login.example/keys",
		"sasl.oauthbearer.expected.issuer", "i", "sasl.oauthbearer.expected.audience", "a",
		jaasKey, kafkaSecurity+`oauthbearer.OAuthBearerLoginModule required ssl.truststore.location="/trust.p12";`))
	if err != nil {
		t.Fatal(err)
	}
	if o, _ := b.SASL(b.SASLListeners()[0]); o.OAuth.KeysTLS.Truststore.Location != "/trust.p12" {
		t.Errorf("got %+v", o.OAuth.KeysTLS)
	}
}

func TestBadJAASIsRefusedWithoutQuotingIt(t *testing.T) {
	for _, text := range []string{
		"hunter2", "com.sun.security.auth.module.JndiLoginModule required;", plainModule, plainModule + ";", plainModule + " hunter2;",
		plainModule + ` required password="hunter2"`, plainModule + ` required password="hunter2;`, plainModule + " required hunter2;",
		plainModule + " required password=hunter2 x;", plainModule + " required; " + plainModule + " required;",
	} {
		if _, _, err := core.Load(saslProps(mechanismsKey, "PLAIN", jaasKey, text)); err == nil || strings.Contains(err.Error(), "hunter") {
			t.Errorf("%s: got %v", text, err)
		}
	}
}

func FuzzJAAS(f *testing.F) {
	f.Add(plainModule + ` required a="b\"" /* c */ d=e;`)
	f.Fuzz(func(_ *testing.T, text string) { _, _ = ParseJAAS(text) })
}

func TestSASLConfigsOfAListenerAndAMechanism(t *testing.T) {
	const prefix = "listener.name.sasl_plaintext."
	b := mustLoad(t, saslProps(mechanismsKey, "GSSAPI", prefix+mechanismsKey, "PLAIN,SCRAM-SHA-512",
		"connections.max.reauth.ms", "1000", prefix+"plain.connections.max.reauth.ms", "2000", "sasl.mechanism.inter.broker.protocol", "PLAIN",
		prefix+"plain."+jaasKey, plainModule+` required username="node" password="one" user_alice="two";`))
	o, err := b.SASL("SASL_PLAINTEXT")
	if err != nil || !maps.Equal(o.Passwords, map[string]string{"alice": "two"}) ||
		!maps.Equal(o.MaxSession, map[string]time.Duration{"PLAIN": 2 * time.Second, "SCRAM-SHA-512": time.Second}) {
		t.Errorf("got %+v and %v", o, err)
	}
	if login, err := b.NodeLogin("SASL_PLAINTEXT", false); login != (NodeLogin{Mechanism: "PLAIN", User: "node", Password: "one"}) {
		t.Errorf("got %v and %v", login, err)
	}
}

func TestSASLSettingsThatCannotBeHonouredStopTheStart(t *testing.T) {
	oauth := []string{mechanismsKey, "OAUTHBEARER", jwksKey, "https://provider/keys"}
	for want, props := range map[string]map[string]string{
		"mechanism GSSAPI":             saslProps(),
		"is empty":                     saslProps(mechanismsKey, ""),
		"Java plugins":                 saslProps(mechanismsKey, "PLAIN", "listener.name.sasl_plaintext.plain.sasl.server.callback.handler.class", "com.example.LDAP"),
		"accept unsigned tokens":       saslProps(mechanismsKey, "OAUTHBEARER", "listeners", "SASL_PLAINTEXT://127.0.0.1:9092"),
		"expected.issuer is not set":   saslProps(oauth...),
		"expected.audience is not set": saslProps(append(oauth, "sasl.oauthbearer.allow.unverified.issuer", "true")...),
		"entry 1: has no name":         saslProps(mechanismsKey, "PLAIN", initialUsersKey, "SCRAM-SHA-256=[password=x]"),
		"no listener uses SASL":        {"listener.name.plaintext.plain." + jaasKey: plainModule + " required;"},
		jaasKey + " is set":            {jaasKey: plainModule + " required;"},
	} {
		if _, _, err := core.Load(props); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestUnsignedTokensCauseAWarning(t *testing.T) {
	_, warnings, err := core.Load(saslProps(mechanismsKey, "OAUTHBEARER", "sasl.server.callback.handler.class", unsignedValidator))
	if err != nil || !strings.Contains(fmt.Sprint(warnings), "UNSIGNED") {
		t.Errorf("got %v and %v", warnings, err)
	}
}

func TestUnsignedTokensNeedARequestOrANodeThatIsOpenAnyway(t *testing.T) {
	const (
		module    = kafkaSecurity + "oauthbearer.OAuthBearerLoginModule required"
		unsecured = module + ` unsecuredLoginStringClaim_sub="dev";`
		secured   = "SASL_PLAINTEXT://127.0.0.1:9092"
		jaas      = "listener.name.sasl_plaintext.oauthbearer." + jaasKey
	)
	development := []string{"listeners", "SASL_PLAINTEXT://:9092,PLAINTEXT://:9094", "advertised.listeners", "SASL_PLAINTEXT://localhost:9092,PLAINTEXT://broker:9094"}
	for name, c := range map[string]struct {
		props []string
		want  string
	}{
		"an unsecured option":             {[]string{"listeners", secured, jaas, unsecured}, "UNSIGNED"},
		"an unsecured option beside keys": {[]string{"listeners", secured, jaas, unsecured, jwksKey, "https://provider/keys"}, "expected.issuer is not set"},
		"an unsecured option beside a validator": {[]string{"listeners", secured, jaas, unsecured,
			"sasl.server.callback.handler.class", kafkaSecurity + "oauthbearer.OAuthBearerValidatorCallbackHandler"}, jwksKey + " is not set"},
		"an unsecured option beside Strimzi's": {[]string{"listeners", secured, jaas, module + ` oauth.jwks.endpoint.uri="https://provider" unsecuredLoginStringClaim_sub="unused";`}, "Strimzi's validator"},
		"an open node":                         {development, "UNSIGNED"},
		"an authorizer":                        {append(development, "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), jwksKey + " is not set"},
		"advertised to other machines":         {append(development, "advertised.listeners", "SASL_PLAINTEXT://example.com:9092,PLAINTEXT://broker:9094"), jwksKey + " is not set"},
		"the open port is only a local one":    {append(development, "listeners", "SASL_PLAINTEXT://:9092,PLAINTEXT://127.0.0.1:9094"), jwksKey + " is not set"},
	} {
		_, warnings, err := core.Load(saslProps(append([]string{mechanismsKey, "OAUTHBEARER", jaas, module + ";"}, c.props...)...))
		if got := fmt.Sprint(warnings, err); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %q", name, got, c.want)
		}
	}
}

// CVE-2025-27817 and CVE-2023-25194: a client must not make a node open a URL or a file, or load a login module.
func TestSASLConfigsCannotBeAlteredByClients(t *testing.T) {
	b := mustLoad(t, saslProps(mechanismsKey, "PLAIN"))
	for key, value := range map[string]string{jwksKey: "file:///etc/passwd", jaasKey: plainModule + " required user_me=x;", mechanismsKey: "OAUTHBEARER"} {
		for _, prefix := range []string{"", "listener.name.sasl_plaintext.", "listener.name.sasl_plaintext.plain."} {
			if err := b.ValidateDynamic(map[string]string{prefix + key: value}, true); err == nil {
				t.Errorf("%s is accepted", prefix+key)
			}
		}
	}
}

func TestTheKeySetURLIsDescribedWithoutItsCredentials(t *testing.T) {
	b, _, err := core.Load(map[string]string{jwksKey: "https://user:secret@provider/keys?key=secret"})
	if err != nil {
		t.Fatal(err)
	}
	e := entry(core.BrokerOption(jwksKey), b.str(jwksKey), true, b.chain([]string{jwksKey}))
	if want := "https://[hidden]@provider/keys?[hidden]"; *e.Value != want || *e.Synonyms[0].Value != want {
		t.Errorf("got %s and %s", *e.Value, *e.Synonyms[0].Value)
	}
}
