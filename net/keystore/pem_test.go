package keystore

import (
	"strings"
	"testing"
)

func TestNoPEMBlockIsSkippedForItsEncoding(t *testing.T) {
	const block = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
	if s, err := Decode("\ufeff"+block+"\ufeff"+strings.ReplaceAll(block, "\n", "\r"), ""); err != nil || len(s.Certificates) != 2 {
		t.Errorf("got %+v, %v", s, err)
	}
	for _, second := range []string{
		strings.Join(strings.Split(block, ""), "\x00"), strings.ReplaceAll(block, " ", "\u00a0"), strings.ReplaceAll(block, "-----", "—–"),
	} {
		if _, err := Decode(block+second, ""); err == nil || !strings.HasPrefix(err.Error(), "line 4 ") {
			t.Errorf("%q: got %v", second, err)
		}
	}
}
