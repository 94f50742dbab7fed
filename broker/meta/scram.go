package meta

import (
	"cmp"

	"millrace/net/sasl"
)

// The SCRAM mechanisms, as the protocol numbers them.
const (
	ScramSHA256 int8 = 1
	ScramSHA512 int8 = 2
)

// ScramName returns the SASL name of a mechanism's number, or "".
func ScramName(mechanism int8) string {
	switch mechanism {
	case ScramSHA256:
		return sasl.ScramSHA256
	case ScramSHA512:
		return sasl.ScramSHA512
	}
	return ""
}

// ScramNumber returns the number of a SCRAM mechanism's SASL name.
func ScramNumber(name string) int8 {
	if name == sasl.ScramSHA256 {
		return ScramSHA256
	}
	return ScramSHA512
}

// Secret is bytes that must not be shown. Packages fmt, log/slog and encoding/json print it as [hidden].
type Secret []byte

func (Secret) String() string { return "[hidden]" }

// MarshalText implements encoding.TextMarshaler.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UserScramCredentialRecord sets the credential of a user for one mechanism.
type UserScramCredentialRecord struct {
	Name                       string // without "User:"
	Mechanism                  int8
	Salt, StoredKey, ServerKey Secret
	Iterations                 int32
}

// RemoveUserScramCredentialRecord removes the credential of a user for one mechanism.
type RemoveUserScramCredentialRecord struct {
	Name      string
	Mechanism int8
}

type scramKey struct {
	name      string
	mechanism int8
}

// ScramCredential returns a user's credential, or nil. The caller must not modify it.
func (im *Image) ScramCredential(user string, mechanism int8) *UserScramCredentialRecord {
	return im.security.scram.at(hashString(user))[scramKey{user, mechanism}]
}

// ScramCredentials returns all credentials, sorted by user and mechanism. The caller must not modify them.
func (im *Image) ScramCredentials() []*UserScramCredentialRecord {
	return sortedValues(&im.security.scram, func(a, b *UserScramCredentialRecord) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Mechanism, b.Mechanism))
	})
}

func (r *UserScramCredentialRecord) apply(d *draft) error {
	editOnce(&d.security.scram, &d.base.security.scram).put(hashString(r.Name), scramKey{r.Name, r.Mechanism}, r)
	return nil
}

func (r *RemoveUserScramCredentialRecord) apply(d *draft) error {
	editOnce(&d.security.scram, &d.base.security.scram).remove(hashString(r.Name), scramKey{r.Name, r.Mechanism})
	return nil
}

func (r *UserScramCredentialRecord) layout(c *codec) {
	c.untagged(keyUserScramCredential, &r.Name, &r.Mechanism, &r.Salt, &r.StoredKey, &r.ServerKey, &r.Iterations)
}

func (r *RemoveUserScramCredentialRecord) layout(c *codec) {
	c.untagged(keyRemoveUserScram, &r.Name, &r.Mechanism)
}

// The limits of a SCRAM credential.
const (
	MinScramIterations = sasl.MinIterations
	MaxScramIterations = sasl.MaxIterations
	MaxScramSaltBytes  = sasl.MaxSaltBytes
)

// ScramRecordOf returns the record that stores a user's credential.
func ScramRecordOf(u sasl.User) *UserScramCredentialRecord {
	return &UserScramCredentialRecord{
		Name: u.Name, Mechanism: ScramNumber(u.Mechanism),
		Salt: u.Salt, StoredKey: u.StoredKey, ServerKey: u.ServerKey, Iterations: int32(u.Iterations),
	}
}

// ScramRecordOfPassword returns the record for a salted password. It keeps salt.
func ScramRecordOfPassword(user string, mechanism int8, saltedPassword, salt []byte, iterations int) *UserScramCredentialRecord {
	name := ScramName(mechanism)
	return ScramRecordOf(sasl.User{Name: user, Mechanism: name, Credential: sasl.FromSaltedPassword(name, saltedPassword, salt, iterations)})
}
