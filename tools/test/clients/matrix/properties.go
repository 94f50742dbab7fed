package matrix

import (
	"fmt"
	"maps"

	"millrace/tools/test/rig/logins"
)

// javaProperties returns the configs with which Apache Kafka's client and tools log in.
func javaProperties(l logins.Login) map[string]string {
	p := map[string]string{"security.protocol": l.Protocol, "ssl.truststore.type": "PEM", "ssl.truststore.location": l.CA}
	switch {
	case l.ClientCertificate:
		p["ssl.keystore.type"], p["ssl.keystore.location"] = "PEM", l.Keystore
	case l.Mechanism == logins.OAuthBearer:
		maps.Copy(p, map[string]string{
			"sasl.mechanism":                      l.Mechanism,
			"sasl.jaas.config":                    l.LoginModule() + " required;",
			"sasl.login.callback.handler.class":   "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
			"sasl.oauthbearer.token.endpoint.url": l.TokenURL,

			"sasl.oauthbearer.client.credentials.client.id":     l.User,
			"sasl.oauthbearer.client.credentials.client.secret": l.Password,
		})
	case l.Mechanism == logins.GSSAPI:
		p["sasl.mechanism"], p["sasl.kerberos.service.name"], p["sasl.jaas.config"] = l.Mechanism, logins.KerberosService, l.JAAS
	case l.Mechanism != "":
		p["sasl.mechanism"] = l.Mechanism
		p["sasl.jaas.config"] = fmt.Sprintf("%s required username=%q password=%q;", l.LoginModule(), l.User, l.Password)
	}
	return p
}

// librdkafkaProperties returns the configs with which kcat and confluent-kafka log in.
func librdkafkaProperties(l logins.Login) map[string]string {
	p := map[string]string{"security.protocol": l.Protocol, "ssl.ca.location": l.CA}
	switch {
	case l.ClientCertificate:
		p["ssl.certificate.location"], p["ssl.key.location"] = l.Certificate, l.Key
	case l.Mechanism == logins.OAuthBearer:
		p["sasl.mechanism"], p["sasl.oauthbearer.method"], p["sasl.oauthbearer.token.endpoint.url"] = l.Mechanism, "oidc", l.TokenURL
		p["sasl.oauthbearer.client.id"], p["sasl.oauthbearer.client.secret"] = l.User, l.Password
	case l.Mechanism == logins.GSSAPI: // with the ticket in KRB5CCNAME, so librdkafka need not run kinit
		p["sasl.mechanism"], p["sasl.kerberos.service.name"], p["sasl.kerberos.min.time.before.relogin"] = l.Mechanism, logins.KerberosService, "0"
	case l.Mechanism != "":
		p["sasl.mechanism"], p["sasl.username"], p["sasl.password"] = l.Mechanism, l.User, l.Password
	}
	return p
}
