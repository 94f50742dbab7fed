package meta

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kbin"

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

func (r *DelegationTokenRecord) append(dst []byte) []byte {
	dst = kbin.AppendCompactString(appendFrame(dst, keyDelegationToken, 0), r.Owner)
	dst = kbin.AppendCompactString(dst, r.Requester)
	dst = kbin.AppendCompactArrayLen(dst, len(r.Renewers))
	for _, renewer := range r.Renewers {
		dst = kbin.AppendCompactString(dst, renewer)
	}
	dst = kbin.AppendInt64(dst, r.IssueTimestamp)
	dst = kbin.AppendInt64(dst, r.MaxTimestamp)
	dst = kbin.AppendInt64(dst, r.ExpirationTimestamp)
	return append(kbin.AppendCompactString(dst, r.TokenID), noTags)
}

func (r *RemoveDelegationTokenRecord) append(dst []byte) []byte {
	return append(kbin.AppendCompactString(appendFrame(dst, keyRemoveDelegationToken, 0), r.TokenID), noTags)
}

func decodeDelegationToken(r *kbin.Reader) Change {
	c := &DelegationTokenRecord{Owner: r.CompactString(), Requester: r.CompactString()}
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		c.Renewers = append(c.Renewers, r.CompactString())
	}
	c.IssueTimestamp, c.MaxTimestamp, c.ExpirationTimestamp = r.Int64(), r.Int64(), r.Int64()
	c.TokenID = r.CompactString()
	return c
}

func decodeRemoveDelegationToken(r *kbin.Reader) Change {
	return &RemoveDelegationTokenRecord{TokenID: r.CompactString()}
}
