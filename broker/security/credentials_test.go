package security

import (
	"testing"

	"millrace/net/sasl"
)

func TestARestartedNodeRefusesTheInitialUsersUntilItsMetadataIsOpen(t *testing.T) {
	c := &credentials{initial: sasl.NewUserList([]sasl.User{{Name: "admin", Mechanism: sasl.ScramSHA512}})}
	for _, restarted := range []bool{false, true} {
		c.restarted.Store(restarted)
		if _, known := c.Credential(sasl.ScramSHA512, "admin"); known == restarted {
			t.Errorf("restarted %v: the initial user is known: %v", restarted, known)
		}
	}
}
