package config

import (
	"math"
	"net/netip"
	"strings"
	"testing"
)

func TestConnectionLimitsOfAnAddress(t *testing.T) {
	b, _, err := core.Load(map[string]string{
		"max.connections": "9", "max.connections.per.ip": "0", "max.connections.per.ip.overrides": "10.0.0.5:100, ::1:7,[fe80::1]:0",
	})
	if err != nil {
		t.Fatal(err)
	}
	for from, want := range map[string]int{"10.0.0.5": 100, "::1": 7, "fe80::1": 0, "10.0.0.6": 0} {
		if all, perIP := b.ConnectionLimits(netip.MustParseAddr(from)); all != 9 || perIP != want {
			t.Errorf("%s: %d in all and %d from there, want 9 and %d", from, all, perIP, want)
		}
	}
	b, _, err = core.Load(nil)
	if err != nil {
		t.Fatal(err)
	}
	if all, perIP := b.ConnectionLimits(netip.MustParseAddr("::1")); all != math.MaxInt32 || perIP != math.MaxInt32 {
		t.Errorf("%d and %d by default", all, perIP)
	}
	for value, want := range map[string]string{
		"10.0.0.5": "not ADDRESS:COUNT", "host:5": "not an IP address", "10.0.0.5:-1": "not a number of connections", "10.0.0.5:x": "not a number",
	} {
		if _, _, err := core.Load(map[string]string{"max.connections.per.ip.overrides": value}); err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", value, err, want)
		}
	}
}

// Such limits were stored and held after each restart: nobody could connect any more to alter them back.
func TestLimitsThatLetNobodyConnectAreRefused(t *testing.T) {
	b, _, err := core.Load(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name    string
		changes map[string]string
		allowed bool
	}{
		{"no connections", map[string]string{"max.connections": "0"}, false},
		{"none from any address", map[string]string{"max.connections.per.ip": "0"}, false},
		{"none from any address, nor from one", map[string]string{"max.connections.per.ip": "0", "max.connections.per.ip.overrides": "10.0.0.5:0"}, false},
		{"one address only", map[string]string{"max.connections.per.ip": "0", "max.connections.per.ip.overrides": "10.0.0.5:1"}, true},
	} {
		for _, perBroker := range []bool{true, false} {
			now := Layers{ClusterDefault: c.changes}
			if perBroker {
				now = Layers{PerBroker: c.changes}
			}
			was := Layers{ClusterDefault: map[string]string{"max.connections.per.ip": "0", "max.connections.per.ip.overrides": "10.0.0.5:1"}}
			for _, was := range []Layers{{}, was} {
				if _, err := b.WithAltered(now, was); (err == nil) != c.allowed {
					t.Errorf("%s, of one broker %t: %v", c.name, perBroker, err)
				}
			}
		}
	}
}
