package security

import (
	"testing"

	"millrace/broker/base/config"
	"millrace/broker/http/gateway"
	"millrace/net/server"
)

func TestAControllerWithoutAnAuthorizerGivesItsLogOnlyToSuperUsersIfBrokersEnforceACLs(t *testing.T) {
	cfg := &config.Broker{Authorization: config.Authorization{SuperUsers: []string{"User:root"}}}
	for _, enforced := range []bool{false, true} {
		h := HTTP{Config: cfg, Logins: &Logins{}, EnforcesACLs: func() bool { return enforced }}
		for name, want := range map[string]bool{"User:root": true, "User:alice": !enforced} {
			if got := h.MayAdminister(gateway.Identity{Principal: server.Principal{Name: name}}); got != want {
				t.Errorf("ACLs enforced %v: %s may administer: %v", enforced, name, got)
			}
		}
	}
}
