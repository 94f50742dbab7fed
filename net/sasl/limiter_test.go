package sasl

import (
	"net/netip"
	"testing"
)

func TestOnlyANodesOwnAddressHasNoLimit(t *testing.T) {
	l := NewLimiter()
	try := func(from string, result error) error {
		return l.Attempt(FromNode(t.Context(), netip.MustParseAddr(from)), "node", func() error { return result })
	}
	for range 2 { // also after the guesses
		if err := try("2001:db8::1", nil); err != nil {
			t.Fatalf("the node is refused: %v", err)
		}
		for guesses := 0; !Retriable(try("2001:db8::2", &Failure{Reason: reasonWrongPassword})); guesses++ {
			if guesses > 20 {
				t.Fatal("another machine of the subnet can guess the node's password without a limit")
			}
		}
	}
}
