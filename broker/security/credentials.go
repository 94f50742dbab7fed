package security

import (
	"crypto/sha256"
	"slices"
	"sync/atomic"
	"time"

	"millrace/broker/base/clock"
	"millrace/broker/meta"
	"millrace/net/sasl"
)

// credentials is the sasl.CredentialStore of a node. It answers from the metadata, and from the initial users until the
// metadata has a SCRAM credential.
type credentials struct {
	initial  *sasl.UserList
	tokenKey string
	clock    *clock.Clock
	store    atomic.Pointer[meta.Store] // nil until the metadata log is open
	view     atomic.Pointer[credentialView]

	// restarted means that the node has run before. Its metadata may then have replaced the initial users, so they are
	// refused until it is open.
	restarted atomic.Bool
}

// credentialView is an image with the first credential of each mechanism, which takes a sort to find.
type credentialView struct {
	image    *meta.Image
	examples map[string]sasl.Credential
}

// stored returns the current view, or nil if the initial users apply.
func (c *credentials) stored() *credentialView {
	store := c.store.Load()
	if store == nil {
		return nil
	}
	image, v := store.Image(), c.view.Load()
	if v == nil || v.image != image {
		v = &credentialView{image, map[string]sasl.Credential{}}
		for _, r := range image.ScramCredentials() {
			if _, ok := v.examples[meta.ScramName(r.Mechanism)]; !ok {
				v.examples[meta.ScramName(r.Mechanism)] = credentialOf(r)
			}
		}
		c.view.Store(v)
	}
	if len(v.examples) == 0 {
		return nil
	}
	return v
}

func credentialOf(r *meta.UserScramCredentialRecord) sasl.Credential {
	return sasl.Credential{Salt: r.Salt, StoredKey: r.StoredKey, ServerKey: r.ServerKey, Iterations: int(r.Iterations)}
}

func (c *credentials) Credential(mechanism, user string) (sasl.Credential, bool) {
	if c.restarted.Load() && c.store.Load() == nil {
		return sasl.Credential{}, false
	}
	v := c.stored()
	if v == nil {
		return c.initial.Credential(mechanism, user)
	}
	if r := v.image.ScramCredential(user, meta.ScramNumber(mechanism)); r != nil {
		return credentialOf(r), true
	}
	return sasl.Credential{}, false
}

// watch returns a function that reports whether the SCRAM credentials of a user have changed since the call of watch.
func (c *credentials) watch(user string) (changed func() bool) {
	before := c.storedKeys(user)
	return func() bool { return c.storedKeys(user) != before }
}

// storedKeys returns a text that changes with the SCRAM credentials of a user.
func (c *credentials) storedKeys(user string) (keys string) {
	for _, mechanism := range []string{sasl.ScramSHA256, sasl.ScramSHA512} {
		credential, _ := c.Credential(mechanism, user)
		keys += string(credential.StoredKey)
	}
	return keys
}

func (c *credentials) Example(mechanism string) (sasl.Credential, bool) {
	v := c.stored()
	if v == nil {
		return c.initial.Example(mechanism)
	}
	example, ok := v.examples[mechanism]
	return example, ok
}

// DecoyKey uses the cluster ID, which is random, the same on all nodes, and not told to a client before its login. An
// ID that the operator has chosen may be known, so the key of a stored user is added to it.
func (c *credentials) DecoyKey() []byte {
	store := c.store.Load()
	if store == nil {
		return c.initial.DecoyKey()
	}
	secret := []byte(store.Image().ClusterID)
	if store.Image().Config.ClusterID() != "" {
		v := c.stored()
		if v == nil {
			return c.initial.DecoyKey()
		}
		secret = slices.Concat(secret, v.examples[sasl.ScramSHA256].ServerKey, v.examples[sasl.ScramSHA512].ServerKey)
	}
	key := sha256.Sum256(secret)
	return key[:]
}

func (c *credentials) Token(id string) (sasl.Token, bool) {
	store := c.store.Load()
	if store == nil || c.tokenKey == "" {
		return sasl.Token{}, false
	}
	r := store.Image().DelegationToken(id)
	if r == nil {
		return sasl.Token{}, false
	}
	// Logins compare with the system clock, so the expiry is converted to that.
	expires := time.Now().Add(time.UnixMilli(r.ExpirationTimestamp).Sub(c.clock.Now()))
	return sasl.Token{Owner: r.Owner, HMAC: sasl.TokenHMAC(c.tokenKey, id), Expires: expires}, true
}
