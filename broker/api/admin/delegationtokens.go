package admin

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/cluster/controller"
	"millrace/broker/meta"
	"millrace/net/sasl"
	"millrace/net/server"
)

// Tokens handles the requests for delegation tokens.
type Tokens struct {
	Config  *config.Broker
	Image   func() *meta.Image
	Forward func(server.Client, kmsg.Request) kmsg.Response // to the active controller
}

// mayUseTokenAPIs reports whether a client has proved an identity of its own. A token must not be able to extend itself.
// The identity of an HTTP caller is only the word of a node, and must not outlast the request.
func mayUseTokenAPIs(c server.Client) bool {
	return c.Principal.Authenticated() && !c.Principal.Delegated && c.Listener.Name != config.HTTPListener
}

// Create handles CreateDelegationToken (key 38, versions 1 to 3). A token has no place for the roles of
// an OAuth claim, so a client with such roles could use one to escape an ACL that denies a role.
func (s Tokens) Create(c server.Client, req *kmsg.CreateDelegationTokenRequest) kmsg.Response {
	if !mayUseTokenAPIs(c) || len(c.Principal.Roles) > 0 {
		resp, _ := controller.NewTokenResponse(c, req)
		resp.ErrorCode = kerr.DelegationTokenRequestNotAllowed.Code
		return resp
	}
	return s.Forward(c, req)
}

// Renew handles RenewDelegationToken (key 39, versions 1 and 2).
func (s Tokens) Renew(c server.Client, req *kmsg.RenewDelegationTokenRequest) kmsg.Response {
	if !mayUseTokenAPIs(c) {
		return &kmsg.RenewDelegationTokenResponse{ErrorCode: kerr.DelegationTokenRequestNotAllowed.Code, ExpiryTimestamp: -1}
	}
	return s.Forward(c, req)
}

// Expire handles ExpireDelegationToken (key 40, versions 1 and 2).
func (s Tokens) Expire(c server.Client, req *kmsg.ExpireDelegationTokenRequest) kmsg.Response {
	if !mayUseTokenAPIs(c) {
		return &kmsg.ExpireDelegationTokenResponse{ErrorCode: kerr.DelegationTokenRequestNotAllowed.Code, ExpiryTimestamp: -1}
	}
	return s.Forward(c, req)
}

// Describe handles DescribeDelegationToken (key 41, versions 1 to 3). The response holds the secrets,
// and access.DescribeDelegationToken removes the tokens that the client may not see.
func (s Tokens) Describe(c server.Client, req *kmsg.DescribeDelegationTokenRequest) kmsg.Response {
	resp, key := &kmsg.DescribeDelegationTokenResponse{}, s.Config.DelegationTokens().SecretKey
	switch {
	case !mayUseTokenAPIs(c):
		resp.ErrorCode = kerr.DelegationTokenRequestNotAllowed.Code
		return resp
	case key == "":
		resp.ErrorCode = kerr.DelegationTokenAuthDisabled.Code
		return resp
	}
	wanted := map[string]bool{}
	for _, o := range req.Owners {
		wanted[o.PrincipalType+":"+o.PrincipalName] = true
	}
	for _, t := range s.Image().DelegationTokens() {
		parties := append([]string{t.Owner, t.Requester}, t.Renewers...)
		if req.Owners == nil || slices.ContainsFunc(parties, func(p string) bool { return wanted[p] }) {
			resp.TokenDetails = append(resp.TokenDetails, describeToken(t, key))
		}
	}
	return resp
}

func describeToken(t *meta.DelegationTokenRecord, key string) kmsg.DescribeDelegationTokenResponseTokenDetail {
	d := kmsg.DescribeDelegationTokenResponseTokenDetail{
		TokenID: t.TokenID, HMAC: sasl.TokenHMAC(key, t.TokenID),
		IssueTimestamp: t.IssueTimestamp, ExpiryTimestamp: t.ExpirationTimestamp, MaxTimestamp: t.MaxTimestamp,
	}
	d.PrincipalType, d.PrincipalName, _ = strings.Cut(t.Owner, ":")
	d.TokenRequesterPrincipalType, d.TokenRequesterPrincipalName, _ = strings.Cut(t.Requester, ":")
	for _, renewer := range t.Renewers {
		var r kmsg.DescribeDelegationTokenResponseTokenDetailRenewer
		r.PrincipalType, r.PrincipalName, _ = strings.Cut(renewer, ":")
		d.Renewers = append(d.Renewers, r)
	}
	return d
}
