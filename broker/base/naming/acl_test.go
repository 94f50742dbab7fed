package naming

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestDenialsThatMatchNothingAreRecognized(t *testing.T) {
	for _, c := range []struct {
		want    string
		refused bool
		set     func(*Denial, string)
		values  []string
	}{
		{"", false, setHost, []string{"*", "10.0.0.1", "10.0.0.1/8", "0.0.0.0/0", "0:0:0:0:0:0:0:1", "2001:DB8::1", "::ffff:10.0.0.1", "fe80::1%2"}},
		{"the host", true, setHost, []string{"127.0.*.*", "localhost", "[::1]", "10.0.0.1:9092", "010.0.0.1", " *", "0.0.0.0", "::", "10.0.0.1,10.0.0.2"}},
		{"", false, setPrincipal, []string{"User:*", "Role:r", "User:CN=Jörg, O=a:b"}},
		{"the principal", true, setPrincipal, []string{"user:a", "Group:a", "\ufeffUser:a"}},
		{"no wildcard", false, setPrincipal, []string{"User:team-*", "Role:*"}},
		{"invisible", false, setPrincipal, []string{"User:", "User: a", "User:a\u200b"}},
		{"", false, setName, []string{"*", "."}},
		{"no wildcard", false, setName, []string{"orders*"}},
		{"no wildcard", false, func(d *Denial, name string) { d.Name, d.Prefixed = name, true }, []string{"*", "orders*"}},
		{"invisible", false, setName, []string{"orders ", "or\u00adders"}},
		{"no topic", false, setName, []string{"a,b"}},
		{"the operation", false, func(d *Denial, name string) { d.Name, d.ResourceType = name, kmsg.ACLResourceTypeGroup }, []string{"g"}},
	} {
		for _, value := range c.values {
			d := Denial{"User:a", "*", kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, "t", false}
			c.set(&d, value)
			if got := d.Warning(); !strings.Contains(got, c.want) || (got == "") != (c.want == "") || c.refused != (d.MatchesNoClient() != "") {
				t.Errorf("%+v: got %q, want %q, refused: %t", d, got, c.want, c.refused)
			}
		}
	}
}

func setHost(d *Denial, value string)      { d.Host = value }
func setPrincipal(d *Denial, value string) { d.Principal = value }
func setName(d *Denial, value string)      { d.Name = value }
