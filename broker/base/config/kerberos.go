package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"millrace/net/kerberos"
	"millrace/net/sasl"
)

const (
	// KerberosModule is the JAAS login module of GSSAPI.
	KerberosModule = "com.sun.security.auth.module.Krb5LoginModule"

	kerberosServiceKey = "sasl.kerberos.service.name"
	kerberosRulesKey   = "sasl.kerberos.principal.to.local.rules"
	krb5ConfKey        = "sasl.kerberos.krb5.conf"
)

// kerberosIdentity returns the keytab and the principal of a listener's mechanism GSSAPI.
func (l ListenerConfigs) kerberosIdentity() (kerberos.Identity, error) {
	options := l.jaas()
	id := kerberos.Identity{Principal: options["principal"], Keytab: options["keyTab"], ConfigFile: l.String(krb5ConfKey)}
	if id.Principal == "" || id.Keytab == "" || strings.EqualFold(options["useKeyTab"], "false") {
		return id, Refusal(fmt.Sprintf(`set %s%s to %s required useKeyTab=true keyTab="FILE" principal="kafka/HOST@REALM";`,
			l.prefixes[0], jaasKey, KerberosModule))
	}
	return id, nil
}

func (l ListenerConfigs) kerberosAcceptor() (o *sasl.KerberosOptions, err error) {
	o = &sasl.KerberosOptions{ConfigKey: l.Key(jaasKey)}
	if o.Identity, err = l.kerberosIdentity(); err != nil {
		return nil, Refusal(fmt.Sprintf("listener %s has the SASL mechanism GSSAPI, but no keytab: set %s to other mechanisms, or %v",
			l.name, l.Key(mechanismsKey), err))
	}
	if o.Rules, err = kerberos.ParseRules(l.List(kerberosRulesKey)); err != nil {
		return nil, Refusal(fmt.Sprintf("Invalid value for configuration %s: %v", l.Key(kerberosRulesKey), err))
	}
	_, err = l.kerberosService(o.Principal)
	return o, err
}

// kerberosService returns the first component of the other nodes' principals. By default it is that of this node's own.
func (l ListenerConfigs) kerberosService(principal string) (string, error) {
	inJAAS, inConfig := l.jaas()["serviceName"], l.String(kerberosServiceKey)
	if inJAAS != "" && inConfig != "" && inJAAS != inConfig {
		return "", &InvalidError{l.Key(kerberosServiceKey), inConfig, "it differs from serviceName in " + l.Key(jaasKey) + "; remove one of them"}
	}
	return cmp.Or(inJAAS, inConfig, kerberos.ServiceName(principal)), nil
}

// kerberosNodeLogin returns the login of a node whose config mechanismKey is GSSAPI.
func (b *Broker) kerberosNodeLogin(listener, mechanismKey string) (NodeLogin, error) {
	l := b.OnListener(listener).WithMechanism(sasl.GSSAPI)
	id, err := l.kerberosIdentity()
	if err != nil {
		return NodeLogin{}, &InvalidError{mechanismKey, sasl.GSSAPI, "set it to PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512, or " + err.Error()}
	}
	service, err := l.kerberosService(id.Principal)
	switch own := slices.Contains(b.SASLListeners(), listener); {
	case err != nil:
		return NodeLogin{}, err
	case own && !slices.Contains(b.OnListener(listener).List(mechanismsKey), sasl.GSSAPI):
		return NodeLogin{}, &InvalidError{mechanismKey, sasl.GSSAPI, "add it to " + l.Key(mechanismsKey)}
	case own && service != kerberos.ServiceName(id.Principal):
		return NodeLogin{}, &InvalidError{l.Key(kerberosServiceKey), service, "nodes would ask for tickets for another service than " +
			id.Principal + "; set it, or serviceName, to " + kerberos.ServiceName(id.Principal)}
	}
	return NodeLogin{Mechanism: sasl.GSSAPI, Kerberos: &kerberos.InitiatorOptions{Identity: id, Service: service}}, nil
}

// kerberosWarnings names the rules that would map the principals of any realm that the KDC trusts.
func (b *Broker) kerberosWarnings(listener string, o *sasl.KerberosOptions) (warnings []Warning) {
	if o == nil {
		return nil
	}
	name, _, _ := strings.Cut(o.Principal, "@")
	service, host, hasHost := strings.Cut(name, "/")
	if l := b.listener(listener); l != nil && hasHost && !strings.EqualFold(host, l.AdvertisedHost) {
		warnings = append(warnings, warn("the Kerberos principal does not name the advertised host, so only clients that map the one to the other can log in",
			"listener", listener, "principal", o.Principal, "host", l.AdvertisedHost))
	}
	if configured, _ := b.OnListener(listener).WithMechanism(sasl.GSSAPI).kerberosService(o.Principal); hasHost && configured != service {
		warnings = append(warnings, warn("the Kerberos service name differs from the principal's, which clients must use",
			"listener", listener, "principal", o.Principal, "service", configured))
	}
	for _, rule := range o.Rules.IgnoringRealm() {
		warnings = append(warnings, warn("a rule of "+kerberosRulesKey+" ignores the realm: a principal of any trusted realm gets the rights of the local user",
			"listener", listener, "rule", rule))
	}
	return warnings
}
