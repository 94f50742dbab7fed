package sasl

import (
	"context"
	"errors"
	"strings"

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

// Retriable reports whether a failed login is likely to succeed on a new connection. Clients give up if they are told
// of a failure, so such a connection is closed without an answer, as in Kafka. A replay cache that is full, new or
// out of reach may refuse an honest client.
func Retriable(err error) bool {
	f, ok := errors.AsType[*Failure](err)
	return ok && strings.HasPrefix(f.Reason, kerberos.ErrReplay.Error())
}
