package meta

import (
	"bytes"
	"cmp"

	"github.com/twmb/franz-go/pkg/kbin"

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

func (r *UserScramCredentialRecord) append(dst []byte) []byte {
	dst = kbin.AppendCompactString(appendFrame(dst, keyUserScramCredential, 0), r.Name)
	dst = kbin.AppendInt8(dst, r.Mechanism)
	dst = kbin.AppendCompactBytes(dst, r.Salt)
	dst = kbin.AppendCompactBytes(dst, r.StoredKey)
	dst = kbin.AppendCompactBytes(dst, r.ServerKey)
	return append(kbin.AppendInt32(dst, r.Iterations), noTags)
}

func (r *RemoveUserScramCredentialRecord) append(dst []byte) []byte {
	dst = kbin.AppendCompactString(appendFrame(dst, keyRemoveUserScram, 0), r.Name)
	return append(dst, byte(r.Mechanism), noTags)
}

func decodeUserScramCredential(r *kbin.Reader) Change {
	return &UserScramCredentialRecord{
		Name: r.CompactString(), Mechanism: r.Int8(), Salt: bytes.Clone(r.CompactBytes()),
		StoredKey: bytes.Clone(r.CompactBytes()), ServerKey: bytes.Clone(r.CompactBytes()), Iterations: r.Int32(),
	}
}

func decodeRemoveUserScramCredential(r *kbin.Reader) Change {
	return &RemoveUserScramCredentialRecord{Name: r.CompactString(), Mechanism: r.Int8()}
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
