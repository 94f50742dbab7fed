package config

import (
	"slices"
	"strings"
	"testing"
)

func TestAuthorizationConfigs(t *testing.T) {
	got := mustLoad(t, map[string]string{"authorizer.class.name": StandardAuthorizer, "super.users": "User:a; User:CN=b,O=c;"}).Authorization
	if !got.Enabled || got.AllowIfNoACL || !slices.Equal(got.SuperUsers, []string{"User:a", "User:CN=b,O=c"}) {
		t.Errorf("got %+v", got)
	}
	for _, c := range [][2]string{
		{"authorizer.class.name", "kafka.security.authorizer.AclAuthorizer"},
		{"super.users", "admin"},
		{"super.users", "Role:admins"},
		{"allow.everyone.if.no.acl.found", "yes"},
		{"audit.log.file", "audit.log"},
	} {
		if _, _, err := core.Load(map[string]string{c[0]: c[1], "audit.log.topic.enable": "true"}); err == nil ||
			!strings.Contains(err.Error(), c[0]) {
			t.Errorf("%s=%s: got %v", c[0], c[1], err)
		}
	}
}

func TestMistakesThatLockNodesOrAdministratorsOutAreNamed(t *testing.T) {
	props := clusterNode(map[string]string{"authorizer.class.name": StandardAuthorizer})
	if _, _, err := core.Load(props); err == nil || !strings.Contains(err.Error(), "would refuse each other") {
		t.Errorf("an authorizer with anonymous voters: %v", err)
	}
	props["super.users"] = "User:ANONYMOUS;User:a, User:b"
	if _, warnings, err := core.Load(props); err != nil || !warnsOf(warnings, "super.users") {
		t.Errorf("a comma between super users: %v, %v", warnings, err)
	}
	props["super.user"] = "User:a"
	if _, _, err := core.Load(props); err == nil || !strings.Contains(err.Error(), "unknown security config") {
		t.Errorf("a mistyped key: %v", err)
	}
}
