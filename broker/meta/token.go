package meta

import (
	"cmp"

	"millrace/net/sasl"
)

// DelegationTokenRecord creates or replaces a delegation token. It holds no secret: the token's HMAC is derived from its
// ID and the brokers' secret key.
type DelegationTokenRecord struct {
	Owner, Requester string // principals, such as "User:alice"
	Renewers         []string
	// The timestamps are milliseconds since 1970.
	IssueTimestamp, MaxTimestamp, ExpirationTimestamp int64
	TokenID                                           string
}

// HMAC returns the secret of the token.
func (r *DelegationTokenRecord) HMAC(secretKey string) []byte {
	return sasl.TokenHMAC(secretKey, r.TokenID)
}

// RemoveDelegationTokenRecord removes a delegation token.
type RemoveDelegationTokenRecord struct{ TokenID string }

// DelegationToken returns a token, which may have expired, or nil. The caller must not modify it.
func (im *Image) DelegationToken(id string) *DelegationTokenRecord {
	return im.security.tokens.at(hashString(id))[id]
}

// DelegationTokens returns all tokens, sorted by ID. The caller must not modify them.
func (im *Image) DelegationTokens() []*DelegationTokenRecord {
	return sortedValues(&im.security.tokens, func(a, b *DelegationTokenRecord) int { return cmp.Compare(a.TokenID, b.TokenID) })
}

func (r *DelegationTokenRecord) apply(d *draft) error {
	editOnce(&d.security.tokens, &d.base.security.tokens).put(hashString(r.TokenID), r.TokenID, r)
	return nil
}

func (r *RemoveDelegationTokenRecord) apply(d *draft) error {
	editOnce(&d.security.tokens, &d.base.security.tokens).remove(hashString(r.TokenID), r.TokenID)
	return nil
}

func (r *DelegationTokenRecord) layout(c *codec) {
	c.frame(keyDelegationToken, 0)
	c.fields(&r.Owner, &r.Requester)
	list(c, &r.Renewers, func(name *string) { c.fields(name) })
	c.fields(&r.IssueTimestamp, &r.MaxTimestamp, &r.ExpirationTimestamp, &r.TokenID)
	c.tags()
}

func (r *RemoveDelegationTokenRecord) layout(c *codec) {
	c.untagged(keyRemoveDelegationToken, &r.TokenID)
}
