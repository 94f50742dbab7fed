package conformance

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/test/conformance/kgosuite"
	"millrace/tools/test/rig/logins"
)

// listenSecurely adds the listeners of a secured kgo suite, and points the suite at them.
func listenSecurely(setup *logins.Setup, o *options) error {
	all, errAll := setup.Listen("CLIENTS", logins.Method{Protocol: "SASL_SSL", Mechanism: logins.SCRAM256})
	scram, errSCRAM := setup.Listen("SCRAM", logins.Method{Protocol: "SASL_PLAINTEXT", Mechanism: logins.SCRAM256})
	oauth, errOAuth := setup.Listen("OAUTH", logins.Method{Protocol: "SASL_PLAINTEXT", Mechanism: logins.OAuthBearer})
	expired, err := setup.ExpiredToken()
	o.millrace, o.security = all.Brokers, &kgosuite.Security{
		CA: all.CA, User: all.User, Password: all.Password,
		SCRAMSeeds: scram.Brokers, OAuthSeeds: oauth.Brokers, Token: oauth.Token, ExpiredToken: expired,
	}
	return errors.Join(errAll, errSCRAM, errOAuth, err)
}

// enroll gives the suite's user all rights. It gets them from ACLs, because a super user would bypass their evaluation.
func enroll(ctx context.Context, setup *logins.Setup) error {
	return setup.Enroll(ctx, kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:"+logins.User).
		Topics("*").Groups("*").TransactionalIDs("*").Clusters().Operations(kadm.OpAll))
}
