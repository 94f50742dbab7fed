package cli

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/sasl"

	"millrace/broker/base/config"
	"millrace/broker/security/clientlogin"
)

func kerberosJAAS(k clientlogin.Kerberos) string {
	switch {
	case k.Keytab != "":
		return fmt.Sprintf("%s required useKeyTab=true keyTab=%q principal=%q;", config.KerberosModule, k.Keytab, k.Principal)
	case k.TicketCache != "":
		return fmt.Sprintf("%s required useTicketCache=true ticketCache=%q;", config.KerberosModule, k.TicketCache)
	}
	return config.KerberosModule + " required useTicketCache=true;"
}

// ticketError is a failure to get a ticket, which says nothing about the broker.
type ticketError struct{ error }

// markedInitiator is a Kerberos mechanism that returns ticketErrors.
type markedInitiator struct{ sasl.Mechanism }

func (m markedInitiator) Authenticate(ctx context.Context, addr string) (sasl.Session, []byte, error) {
	session, token, err := m.Mechanism.Authenticate(ctx, addr)
	if err != nil {
		return nil, nil, ticketError{err}
	}
	return session, token, nil
}
