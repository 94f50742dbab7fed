package config

import (
	"slices"
	"strings"
)

const defaultPrincipalBuilder = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"

// tlsTable holds the configs of listeners that use TLS. Package tlsconf checks the values that need knowledge of TLS.
var tlsTable = slices.Concat(staticListenerRows([]Option{
	{Name: "ssl.keystore.location", Type: String, Null: true, Dynamic: PerListener,
		Doc: "The file with the node's private key and certificate chain, in the PEM, PKCS#12 or JKS format. It is read again when it changes."},
	{Name: "ssl.keystore.password", Type: Password, Null: true, Dynamic: PerListener,
		Doc: "The password of a PKCS#12 or JKS key store."},
	{Name: "ssl.keystore.key.location", Type: String, Null: true, Dynamic: PerListener,
		Doc: "A PEM file with the private key, if ssl.keystore.location has only the certificate chain. Millrace only."},
	{Name: "ssl.keystore.key", Type: Password, Null: true, Dynamic: PerListener,
		Doc: "The private key as PEM text, instead of a key store."},
	{Name: "ssl.keystore.certificate.chain", Type: Password, Null: true, Dynamic: PerListener,
		Doc: "The certificate chain as PEM text, instead of a key store."},
	{Name: "ssl.key.password", Type: Password, Null: true, Dynamic: PerListener,
		Doc: "The password of an encrypted PEM key, or of the keys in a key store if it differs from the store's."},
	{Name: "ssl.truststore.location", Type: String, Null: true, Dynamic: PerListener,
		Doc: "The file with the trusted certificate authorities, in the PEM, PKCS#12 or JKS format. It is read again when it changes."},
	{Name: "ssl.truststore.password", Type: Password, Null: true, Dynamic: PerListener,
		Doc: "The password of a PKCS#12 or JKS trust store. It is needed only if the certificates are encrypted, as they usually are in PKCS#12."},
	{Name: "ssl.truststore.certificates", Type: Password, Null: true, Dynamic: PerListener,
		Doc: "The trusted certificate authorities as PEM text, instead of a trust store."},
	{Name: "ssl.keystore.type", Type: String, Default: "JKS", Bounds: storeType, Dynamic: PerListener,
		Doc: "PEM, PKCS12, JKS or JCEKS. It need not be set, because the format is detected from the content."},
	{Name: "ssl.truststore.type", Type: String, Default: "JKS", Bounds: storeType, Dynamic: PerListener,
		Doc: "PEM, PKCS12, JKS or JCEKS. It need not be set, because the format is detected from the content."},
	{Name: "ssl.client.auth", Type: String, Default: "none", Bounds: oneOfFold("required", "requested", "none"), Dynamic: PerBroker,
		Doc: "Whether clients present a certificate: none, requested or required. A SASL_SSL listener needs the listener prefix."},
	{Name: "ssl.enabled.protocols", Type: List, Default: "TLSv1.2,TLSv1.3", Dynamic: PerBroker,
		Doc: "The TLS versions. Versions before 1.2 are never used."},
	{Name: "ssl.cipher.suites", Type: List, Default: "", Dynamic: PerBroker,
		Doc: "The permitted cipher suites, by IANA name. Those that Go lacks or considers insecure are left out. If it is empty, Go's defaults apply."},
	{Name: "ssl.endpoint.identification.algorithm", Type: String, Default: "https", Bounds: oneOfFold("https", ""), Dynamic: PerBroker,
		Doc: "With https, the certificate of another node must name the host that this node connects to. An empty value disables that check."},
	{Name: "ssl.principal.mapping.rules", Type: String, Default: "DEFAULT",
		Doc: "The rules that turn the subject of a client's certificate into a user name."},
}), []Option{
	{Name: "principal.builder.class", Type: Class, Default: defaultPrincipalBuilder, Bounds: noJavaPlugin(defaultPrincipalBuilder), Dynamic: PerBroker, Unused: true,
		Doc: "The class that derives a client's principal. Must be empty or the default."},
	{Name: "ssl.engine.factory.class", Type: Class, Null: true, Bounds: noJavaPlugin("org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"), Dynamic: PerBroker, Unused: true,
		Doc: "The class that sets up TLS in Kafka. Must be empty or Kafka's own."},
	{Name: "ssl.provider", Type: String, Null: true, Bounds: noJavaPlugin("SunJSSE"), Dynamic: PerBroker, Unused: true,
		Doc: "The JVM's TLS provider. Must be empty or SunJSSE."},
	{Name: "security.providers", Type: String, Null: true, Bounds: noJavaPlugin(), Unused: true,
		Doc: "Additional security providers of the JVM. Must be empty."},
})

var storeType = oneOfFold("PEM", "PKCS12", "JKS", "JCEKS")

// staticListenerRows marks rows that a listener may override and that only the static configuration sets.
func staticListenerRows(rows []Option) []Option {
	for i := range rows {
		rows[i].Prefixable, rows[i].StartupOnly = true, true
	}
	return rows
}

// oneOfFold allows the given strings, in any case.
func oneOfFold(allowed ...string) Bound {
	return func(o *Option, v any) error {
		if slices.ContainsFunc(allowed, func(s string) bool { return strings.EqualFold(s, v.(string)) }) {
			return nil
		}
		return refuse(o, v, "String must be one of (case insensitive): "+strings.Join(allowed, ", "))
	}
}

// noJavaPlugin allows the empty value and the names of the built-in plugins whose behaviour Millrace has.
func noJavaPlugin(builtIn ...string) Bound {
	return func(o *Option, v any) error {
		if name := v.(string); name != "" && !slices.Contains(builtIn, name) {
			return refuse(o, v, "Millrace does not support Java plugins, and does not ignore a security setting")
		}
		return nil
	}
}
