package security

import (
	"net/netip"
	"testing"

	"millrace/broker/base/config"
	"millrace/broker/security/auth"
	"millrace/net/server"
)

func TestAControllerWithoutAnAuthorizerGivesItsLogOnlyToSuperUsersIfBrokersEnforceACLs(t *testing.T) {
	cfg := &config.Broker{Authorization: config.Authorization{SuperUsers: []string{"User:root"}}}
	for _, enforced := range []bool{false, true} {
		h := HTTP{Config: cfg, Logins: &Logins{}, EnforcesACLs: func() bool { return enforced }}
		for name, want := range map[string]bool{"User:root": true, "User:alice": !enforced} {
			if got := h.MayAdminister(auth.HTTPClient(server.Principal{Name: name}, netip.Addr{})); got != want {
				t.Errorf("ACLs enforced %v: %s may administer: %v", enforced, name, got)
			}
		}
	}
}
