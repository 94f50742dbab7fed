package sasl

import (
	"context"

	"millrace/net/kerberos"
)

// KerberosOptions configures GSSAPI.
type KerberosOptions struct {
	kerberos.AcceptorOptions
	ConfigKey string // the config that names the keytab, for errors
}

// gssapiExchange is GSSAPI (RFC 4752). As in Kafka, a session outlasts its ticket unless Options.MaxSession ends it.
type gssapiExchange struct {
	slots cpuSlots
	*kerberos.Exchange
}

func (x gssapiExchange) Step(ctx context.Context, message []byte) (challenge []byte, login *Login, err error) {
	var user string
	if !x.slots.run(ctx, func() { challenge, user, err = x.Exchange.Step(message) }) {
		return nil, nil, &Failure{x.Client(), reasonCanceled}
	}
	if err == nil {
		err = x.Confirm(ctx)
	}
	switch {
	case err != nil:
		return nil, nil, &Failure{x.Client(), err.Error()}
	case user == "":
		return challenge, nil, nil
	}
	return nil, userLogin(user, GSSAPI), nil
}

// Kerberos returns the acceptor of GSSAPI, or nil if that is not enabled.
func (a *Authenticator) Kerberos() *kerberos.Acceptor { return a.kerberos }
