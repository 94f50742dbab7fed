package replays

import (
	"encoding/json"
	"testing"

	"millrace/net/kerberos"
	"millrace/net/wire/wiretest"
)

func TestALoginMatchesTheGoldenBytes(t *testing.T) {
	sent := login{kerberos.Authenticator{Client: [16]byte{1}, Digest: [16]byte{2}, TimeUs: 3}, 4}
	encode := func(l login) []byte {
		b, _ := json.Marshal(l)
		return b
	}
	wiretest.Check(wiretest.Open(t), "login", sent, encode, func(b []byte) (l login, err error) {
		err = json.Unmarshal(b, &l)
		return l, err
	})
	wiretest.RequireFieldsSet(t, []any{sent})
}
