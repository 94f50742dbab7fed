package controller

import (
	"crypto/hmac"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/server"
)

// Any user may create tokens, so their number and size are bounded.
const (
	maxTokensPerRequester = 10_000
	maxTokenNameBytes     = 8 << 10 // of the owner and all renewers
	// maxTokenBytes bounds the memory of all tokens, which every node holds. A requester gets a share of it.
	maxTokenBytes = 16 << 20
	// maxTokensRemoved bounds the expired tokens that one commit removes.
	maxTokensRemoved = 1000
)

// NewTokenResponse returns a response without a token, and the principal that would own the token.
func NewTokenResponse(client server.Client, req *kmsg.CreateDelegationTokenRequest) (resp *kmsg.CreateDelegationTokenResponse, owner string) {
	resp = &kmsg.CreateDelegationTokenResponse{Version: req.Version, IssueTimestamp: -1, ExpiryTimestamp: -1, MaxTimestamp: -1}
	resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName, _ = strings.Cut(client.Principal.Name, ":")
	resp.PrincipalType, resp.PrincipalName = resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName
	if req.OwnerPrincipalName != nil && *req.OwnerPrincipalName != "" {
		resp.PrincipalType, resp.PrincipalName = "", *req.OwnerPrincipalName
		if req.OwnerPrincipalType != nil {
			resp.PrincipalType = *req.OwnerPrincipalType
		}
	}
	return resp, resp.PrincipalType + ":" + resp.PrincipalName
}

// CreateDelegationToken handles the CreateDelegationToken request (key 38), which the broker has authorized.
func (c *Controller) CreateDelegationToken(client server.Client, req *kmsg.CreateDelegationTokenRequest) *kmsg.CreateDelegationTokenResponse {
	resp, owner := NewTokenResponse(client, req)
	cfg, now := tokenLimits(c.store.Image()), c.opts.NowMs()
	t := &meta.DelegationTokenRecord{
		TokenID: meta.NewID().String(), Owner: owner, Requester: client.Principal.Name,
		IssueTimestamp: now, MaxTimestamp: now + limitedMs(req.MaxLifetimeMillis, cfg.MaxLifetime),
	}
	t.ExpirationTimestamp = min(t.MaxTimestamp, now+cfg.Validity.Milliseconds())
	onlyUsers, nameBytes := resp.PrincipalType+":" == server.UserType, len(owner)
	for _, r := range req.Renewers {
		name := r.PrincipalType + ":" + r.PrincipalName
		t.Renewers, nameBytes, onlyUsers = append(t.Renewers, name), nameBytes+len(name), onlyUsers && r.PrincipalType+":" == server.UserType
	}
	hasRoom := false
	prepare := func(im *meta.Image) {
		others := func(other *meta.DelegationTokenRecord) bool { return other.Requester != t.Requester }
		own := len(slices.DeleteFunc(im.DelegationTokens(), others))
		hasRoom = nameBytes <= maxTokenNameBytes && own < maxTokensPerRequester && hasRoomForToken(im.DelegationTokens(), t)
	}
	resp.ErrorCode = c.commitToken(client, "create a delegation token", prepare, func(im *meta.Image) (meta.Change, *kerr.Error) {
		switch {
		case !onlyUsers:
			return nil, kerr.InvalidPrincipalType
		case cfg.SecretKey == "":
			return nil, kerr.DelegationTokenAuthDisabled
		case !hasRoom:
			return nil, kerr.PolicyViolation
		}
		return t, nil
	})
	if resp.ErrorCode == 0 {
		resp.TokenID, resp.HMAC = t.TokenID, t.HMAC(cfg.SecretKey)
		resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = now, t.ExpirationTimestamp, t.MaxTimestamp
	}
	return resp
}

// limitedMs returns the requested period, or limit if the request is larger or not positive.
func limitedMs(requestedMs int64, limit time.Duration) int64 {
	if requestedMs <= 0 {
		return limit.Milliseconds()
	}
	return min(requestedMs, limit.Milliseconds())
}

// RenewDelegationToken handles the RenewDelegationToken request (key 39).
func (c *Controller) RenewDelegationToken(client server.Client, req *kmsg.RenewDelegationTokenRequest) *kmsg.RenewDelegationTokenResponse {
	resp := req.ResponseKind().(*kmsg.RenewDelegationTokenResponse)
	periodMs := limitedMs(req.RenewTimeMillis, tokenLimits(c.store.Image()).Validity)
	resp.ExpiryTimestamp, resp.ErrorCode = c.setTokenExpiry(client, req.HMAC, periodMs)
	return resp
}

// ExpireDelegationToken handles the ExpireDelegationToken request (key 40).
func (c *Controller) ExpireDelegationToken(client server.Client, req *kmsg.ExpireDelegationTokenRequest) *kmsg.ExpireDelegationTokenResponse {
	resp := req.ResponseKind().(*kmsg.ExpireDelegationTokenResponse)
	resp.ExpiryTimestamp, resp.ErrorCode = c.setTokenExpiry(client, req.HMAC, req.ExpiryPeriodMillis)
	return resp
}

// setTokenExpiry lets the token with a secret expire after a period. A negative period removes the token.
func (c *Controller) setTokenExpiry(client server.Client, secret []byte, periodMs int64) (expiry int64, code int16) {
	key := c.store.Image().Config.DelegationTokens().SecretKey
	if key == "" {
		return 0, kerr.DelegationTokenAuthDisabled.Code
	}
	id := ""
	find := func(im *meta.Image) { // takes an HMAC per token
		for _, t := range im.DelegationTokens() {
			if hmac.Equal(t.HMAC(key), secret) {
				id = t.TokenID
				return
			}
		}
	}
	code = c.commitToken(client, "change the expiry of a delegation token", find, func(im *meta.Image) (meta.Change, *kerr.Error) {
		t, now := im.DelegationToken(id), c.opts.NowMs()
		switch {
		case t == nil:
			return nil, kerr.DelegationTokenNotFound
		case t.Owner != client.Principal.Name && !slices.Contains(t.Renewers, client.Principal.Name):
			return nil, kerr.DelegationTokenOwnerMismatch
		case periodMs < 0:
			expiry = now
			return &meta.RemoveDelegationTokenRecord{TokenID: t.TokenID}, nil
		case t.ExpirationTimestamp < now:
			return nil, kerr.DelegationTokenExpired
		}
		changed := *t
		expiry = now + min(periodMs, t.MaxTimestamp-now)
		changed.ExpirationTimestamp = expiry
		return &changed, nil
	})
	return expiry, code
}

// commitToken calls prepare without the lock, commits the change that build returns, and returns the error code for the
// response.
func (c *Controller) commitToken(client server.Client, what string, prepare func(*meta.Image), build func(*meta.Image) (meta.Change, *kerr.Error)) int16 {
	var refusal *kerr.Error
	code, _ := c.inTurn(client.Context(), client.User(), func() *apiError {
		prepare(c.store.Image())
		return c.commit(what, func(im *meta.Image) []meta.Change {
			var change meta.Change
			if change, refusal = build(im); refusal != nil {
				return nil
			}
			return []meta.Change{change}
		})
	}).result()
	if code == 0 && refusal != nil {
		return refusal.Code
	}
	return code
}

// removeExpiredTokens runs once per delegation.token.expiry.check.interval.ms.
func (c *Controller) removeExpiredTokens(t *term) error {
	if c.now() < t.nextTokenCheck {
		return nil
	}
	return c.commitIn(t, "remove expired delegation tokens", func(d *draft) error {
		now := c.opts.ExpiryMs()
		for _, token := range d.im.DelegationTokens() {
			if token.ExpirationTimestamp < now && len(d.changes) < maxTokensRemoved {
				d.add(&meta.RemoveDelegationTokenRecord{TokenID: token.TokenID})
			}
		}
		if len(d.changes) < maxTokensRemoved { // otherwise the next tick continues
			t.nextTokenCheck = d.now + d.im.Config.DelegationTokens().CheckInterval
		}
		return nil
	})
}

// hasRoomForToken reports whether t fits into its requester's share of maxTokenBytes.
func hasRoomForToken(existing []*meta.DelegationTokenRecord, t *meta.DelegationTokenRecord) bool {
	size := func(t *meta.DelegationTokenRecord) int64 {
		n := 256 + len(t.Owner) + len(t.Requester)
		for _, name := range t.Renewers {
			n += 16 + len(name)
		}
		return int64(n)
	}
	var used fair.Limit
	for _, o := range existing {
		used.Add(fair.User{Name: o.Requester, Authenticated: true}, size(o), math.MaxInt64)
	}
	return used.Check(fair.User{Name: t.Requester, Authenticated: true}, size(t), maxTokenBytes) == fair.Granted
}
