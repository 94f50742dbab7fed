// Package clientlogin reads the TLS and SASL settings of a Kafka client's properties file, for the command line and for mirrors.
// Its errors quote no secret. It has no state, so any goroutine may call it.
package clientlogin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"millrace/broker/base/config"
	"millrace/net/kerberos"
	"millrace/net/textfile"
	"millrace/net/tlsconf"
)

// The SASL mechanisms.
const (
	ScramSHA512 = "SCRAM-SHA-512"
	ScramSHA256 = "SCRAM-SHA-256"
	Plain       = "PLAIN"
	OAuthBearer = "OAUTHBEARER"
	GSSAPI      = "GSSAPI"
)

// Mechanisms lists them, the default first.
var Mechanisms = []string{ScramSHA512, ScramSHA256, Plain, OAuthBearer, GSSAPI}

// Keys of a properties file.
const (
	TokenURLKey    = "sasl.oauthbearer.token.endpoint.url"
	ServiceNameKey = "sasl.kerberos.service.name"
)

// TLS holds Kafka's ssl.* keys. It is nil for plaintext.
type TLS map[string]string

// Load reads the stores that the keys name.
func (t TLS) Load() (*tlsconf.Context, error) {
	return tlsconf.Load(tlsconf.FromProperties(func(key string) (string, bool) {
		value, ok := t[key]
		return value, ok
	}))
}

// Login is a SASL login. Its zero value means no SASL.
type Login struct {
	Mechanism string
	User      string
	Password  string
	TokenFile string   // for OAUTHBEARER
	Delegated bool     // User and Password are the ID and the HMAC of a delegation token
	Kerberos  Kerberos // for GSSAPI
}

// Kerberos holds the options of Krb5LoginModule. Its zero value logs in with the ticket of kinit.
type Kerberos struct{ Principal, Keytab, TicketCache, Service, ConfigFile string }

// ServiceName returns the primary of the brokers' principals.
func (k Kerberos) ServiceName() string { return cmp.Or(k.Service, "kafka") }

// Parse ignores the keys that do not concern the connection, since the file may be an application's.
func Parse(props map[string]string) (t TLS, l Login, err error) {
	protocol := strings.ToUpper(cmp.Or(strings.TrimSpace(props["security.protocol"]), "PLAINTEXT"))
	if !slices.Contains([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, protocol) {
		return nil, l, fmt.Errorf("invalid security.protocol %q; use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", protocol)
	}
	if strings.HasSuffix(protocol, "SSL") {
		t = maps.Clone(props)
		maps.DeleteFunc(t, func(key, _ string) bool { return !strings.HasPrefix(key, "ssl.") })
	}
	if strings.HasPrefix(protocol, "SASL") {
		l, err = parseLogin(props)
	}
	return t, l, err
}

func parseLogin(props map[string]string) (l Login, err error) {
	l.Mechanism = ScramSHA512
	if props[ServiceNameKey] != "" || strings.Contains(props["sasl.jaas.config"], config.KerberosModule) {
		l.Mechanism = GSSAPI // Kafka's default, which such a file often leaves out
	}
	l.Mechanism = strings.ToUpper(cmp.Or(strings.TrimSpace(props["sasl.mechanism"]), l.Mechanism))
	if file, ok := strings.CutPrefix(props[TokenURLKey], "file:"); ok {
		l.TokenFile = localPath(file)
	}
	jaas, err := config.ParseJAAS(props["sasl.jaas.config"])
	if err != nil {
		return l, fmt.Errorf("sasl.jaas.config: %w", err)
	}
	l.User, l.Password, l.Delegated = jaas["username"], jaas["password"], jaas["tokenauth"] == "true"
	l.Kerberos = Kerberos{jaas["principal"], jaas["keyTab"], jaas["ticketCache"], cmp.Or(jaas["serviceName"], props[ServiceNameKey]), ""}
	return l, nil
}

// SASL returns the client's end of the login's mechanism.
func (l Login) SASL() (sasl.Mechanism, error) {
	auth := scram.Auth{User: l.User, Pass: l.Password, IsToken: l.Delegated}
	switch {
	case !slices.Contains(Mechanisms, l.Mechanism):
		return nil, fmt.Errorf("the SASL mechanism %.40s is not supported; use one of %s", l.Mechanism, strings.Join(Mechanisms, ", "))
	case l.Mechanism == GSSAPI:
		return l.Kerberos.sasl()
	case l.Mechanism == OAuthBearer && l.TokenFile == "":
		return nil, fmt.Errorf("the login needs a token; set %s=file:///PATH", TokenURLKey)
	case l.Mechanism == OAuthBearer:
		// The file is read for each login, so that a long run continues with a refreshed token.
		return oauth.Oauth(func(context.Context) (oauth.Auth, error) {
			token, err := textfile.Read(l.TokenFile)
			return oauth.Auth{Token: strings.TrimSpace(token)}, err
		}), nil
	case l.User == "" || l.Password == "":
		return nil, errors.New("the login needs a username and a password in sasl.jaas.config")
	case l.Mechanism == Plain:
		return plain.Auth{User: l.User, Pass: l.Password}.AsMechanism(), nil
	case l.Mechanism == ScramSHA256:
		return auth.AsSha256Mechanism(), nil
	}
	return auth.AsSha512Mechanism(), nil
}

func (k Kerberos) sasl() (sasl.Mechanism, error) {
	initiator, err := kerberos.NewInitiator(kerberos.InitiatorOptions{
		Identity:    kerberos.Identity{Principal: k.Principal, Keytab: k.Keytab, ConfigFile: k.ConfigFile, Logger: slog.New(slog.DiscardHandler)},
		TicketCache: k.TicketCache, Service: k.ServiceName(),
	})
	if err != nil {
		return nil, fmt.Errorf("log in with Kerberos: %w", err)
	}
	return initiator, nil
}
