package config

import "slices"

// The classes of Kafka whose behaviour Millrace has.
const (
	kafkaSecurity       = "org.apache.kafka.common.security."
	unsignedValidator   = kafkaSecurity + "oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler"
	defaultJWTValidator = kafkaSecurity + "oauthbearer.DefaultJwtValidator"
)

var (
	serverCallbackHandler = noJavaPlugin(unsignedValidator,
		kafkaSecurity+"oauthbearer.OAuthBearerValidatorCallbackHandler",
		kafkaSecurity+"oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
		kafkaSecurity+"authenticator.SaslServerCallbackHandler",
		kafkaSecurity+"plain.internals.PlainServerCallbackHandler",
		kafkaSecurity+"scram.internals.ScramServerCallbackHandler")
	loginCallbackHandler = noJavaPlugin(
		kafkaSecurity+"oauthbearer.OAuthBearerLoginCallbackHandler",
		kafkaSecurity+"oauthbearer.secured.OAuthBearerLoginCallbackHandler",
		kafkaSecurity+"oauthbearer.internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler")
)

// saslTable holds the configs of listeners that use SASL, and those of delegation tokens.
var saslTable = slices.Concat(staticListenerRows([]Option{
	{Name: "sasl.enabled.mechanisms", Type: List, Default: "GSSAPI", Dynamic: PerBroker,
		Doc: "The mechanisms of a SASL listener: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or GSSAPI, which is Kerberos and needs a keytab."},
	{Name: jaasKey, Type: Password, Null: true, Bounds: jaasBound, Dynamic: PerBroker,
		Doc: "A JAAS login module with its options. user_NAME is a password for PLAIN; username and password are this node's login at other nodes; keyTab and principal are for GSSAPI."},
	{Name: "sasl.mechanism.inter.broker.protocol", Type: String, Default: "GSSAPI", Dynamic: PerBroker,
		Doc: "The mechanism with which this node logs in at the inter-broker listener: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or GSSAPI."},
	{Name: "sasl.mechanism.controller.protocol", Type: String, Default: "GSSAPI",
		Doc: "The mechanism with which this node logs in at the controller listener: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or GSSAPI."},
	{Name: "connections.max.reauth.ms", Type: Long, Default: "0", Protects: true,
		Doc: "The time after which a client must log in again on its connection. With 0, only the expiry of a token ends a session."},
	{Name: "sasl.server.callback.handler.class", Type: Class, Null: true, Bounds: serverCallbackHandler,
		Doc: "Empty, or one of Kafka's own classes. OAuthBearerUnsecuredValidatorCallbackHandler accepts unsigned tokens, for development."},
	{Name: kerberosServiceKey, Type: String, Null: true, Dynamic: PerBroker,
		Doc: "The first component of the other nodes' Kerberos principals. If it is empty, serviceName in sasl.jaas.config applies, or else that of this node's principal."},
	{Name: kerberosRulesKey, Type: List, Default: "DEFAULT", Dynamic: PerBroker,
		Doc: "The rules that turn a Kerberos principal into a user name. DEFAULT gives the first component of a principal of the default realm."},
	{Name: krb5ConfKey, Type: String, Null: true,
		Doc: "The path of krb5.conf. If it is empty, -Djava.security.krb5.conf in KAFKA_OPTS applies, or else KRB5_CONFIG, or else /etc/krb5.conf. Millrace only."},
	{Name: jwksKey, Type: String, Null: true,
		Doc: "The https, http or file URL of the identity provider's public keys."},
	{Name: "sasl.oauthbearer.jwks.endpoint.refresh.ms", Type: Long, Default: "3600000", Bounds: AtLeast(1),
		Doc: "The age at which the identity provider's keys are read again. A token with an unknown key causes an earlier read."},
	{Name: "sasl.oauthbearer.expected.issuer", Type: String, Null: true,
		Doc: "The value that a token's iss claim must have."},
	{Name: "sasl.oauthbearer.expected.audience", Type: List, Default: "",
		Doc: "The values of which a token's aud claim must have one."},
	{Name: "sasl.oauthbearer.allow.unverified.issuer", Type: Boolean, Default: "false",
		Doc: "Whether sasl.oauthbearer.expected.issuer may be empty."},
	{Name: "sasl.oauthbearer.allow.unverified.audience", Type: Boolean, Default: "false",
		Doc: "Whether sasl.oauthbearer.expected.audience may be empty."},
	{Name: "sasl.oauthbearer.sub.claim.name", Type: String, Default: "sub",
		Doc: "The claim that holds the user name."},
	{Name: "sasl.oauthbearer.roles.claim.name", Type: String, Null: true,
		Doc: "The claim that holds the user's roles, such as groups or realm_access.roles. If it is empty, tokens give no roles. Millrace only."},
	{Name: "sasl.oauthbearer.clock.skew.seconds", Type: Int, Default: "30", Bounds: AtLeast(0),
		Doc: "How far the identity provider's clock may differ from this node's."},
}), []Option{
	{Name: initialUsersKey, Type: Password, Null: true,
		Doc: "The users that a cluster without SCRAM credentials starts with, as arguments of kafka-storage --add-scram separated by semicolons. Millrace only."},
	{Name: "sasl.server.max.receive.size", Type: Int, Default: "524288", Bounds: AtLeast(1),
		Doc: "The maximum size of a request before the client has logged in."},
	{Name: "connection.failed.authentication.delay.ms", Type: Int, Default: "100", Bounds: AtLeast(0),
		Doc: "How long the answer to a failed login is delayed."},
	{Name: "delegation.token.secret.key", Type: Password, Null: true,
		Doc: "The key from which the passwords of delegation tokens are derived. It must be the same on all nodes. If it is empty, tokens are disabled."},
	{Name: "delegation.token.max.lifetime.ms", Type: Long, Default: "604800000", Bounds: AtLeast(1),
		Doc: "The time after which a delegation token can no longer be renewed."},
	{Name: "delegation.token.expiry.time.ms", Type: Long, Default: "86400000", Bounds: AtLeast(1),
		Doc: "The time after which a delegation token expires unless it is renewed."},
	{Name: "delegation.token.expiry.check.interval.ms", Type: Long, Default: "3600000", Bounds: AtLeast(1),
		Doc: "How often expired delegation tokens are removed. They are refused as soon as they expire."},

	{Name: "sasl.oauthbearer.jwt.validator.class", Type: Class, Default: defaultJWTValidator, Unused: true, Unlisted: true,
		Bounds: noJavaPlugin(defaultJWTValidator, kafkaSecurity+"oauthbearer.BrokerJwtValidator"),
		Doc:    "The class that checks tokens in Kafka. Must be Kafka's own."},
	{Name: "sasl.login.callback.handler.class", Type: Class, Null: true, Bounds: loginCallbackHandler, Unused: true, Unlisted: true,
		Doc: "The class that obtains a node's own credentials in Kafka. Must be empty or Kafka's own."},
	{Name: "sasl.client.callback.handler.class", Type: Class, Null: true, Bounds: noJavaPlugin(), Unused: true, Unlisted: true,
		Doc: "The class that presents a node's own credentials in Kafka. Must be empty."},
	{Name: "sasl.login.class", Type: Class, Null: true, Bounds: noJavaPlugin(kafkaSecurity+"authenticator.DefaultLogin", kafkaSecurity+"kerberos.KerberosLogin"), Unused: true, Unlisted: true,
		Doc: "The class that logs a node in at other nodes in Kafka. Must be empty or Kafka's own."},
})
