package access

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The rules of the APIs for ACLs, SCRAM credentials and quotas.
var (
	DescribeACLs                 = onCluster(kmsg.DescribeACLs, describe, setError)
	CreateACLs                   = itemsOnCluster(kmsg.CreateACLs, alter)
	DeleteACLs                   = itemsOnCluster(kmsg.DeleteACLs, alter)
	DescribeUserSCRAMCredentials = itemsOnCluster(kmsg.DescribeUserSCRAMCredentials, describe)
	AlterUserSCRAMCredentials    = rule(func(c caller, req *kmsg.AlterUserSCRAMCredentialsRequest) decision {
		return refuseIf(c.need(alter, cluster), func(resp *kmsg.AlterUserSCRAMCredentialsResponse, code int16) {
			users := convert(req.Deletions, func(d kmsg.AlterUserSCRAMCredentialsRequestDeletion) string { return d.Name })
			for _, u := range req.Upsertions {
				users = append(users, u.Name)
			}
			slices.Sort(users)
			for _, name := range slices.Compact(users) {
				resp.Results = append(resp.Results, kmsg.AlterUserSCRAMCredentialsResponseResult{User: name, ErrorCode: code})
			}
		})
	})
	DescribeClientQuotas = onCluster(kmsg.DescribeClientQuotas, describeConfigs, setError)
	AlterClientQuotas    = itemsOnCluster(kmsg.AlterClientQuotas, alterConfigs)
)

// CreateDelegationToken needs CreateTokens on the owner, unless that is the client.
var CreateDelegationToken = rule(func(c caller, req *kmsg.CreateDelegationTokenRequest) decision {
	if orEmpty(req.OwnerPrincipalName) == "" {
		req.OwnerPrincipalType, req.OwnerPrincipalName = nil, nil
		return serve
	}
	owner := principal(orEmpty(req.OwnerPrincipalType), *req.OwnerPrincipalName)
	if owner == c.client.Principal.Name {
		return serve
	}
	return refuseIf(c.need(createTokens, user(owner)), func(resp *kmsg.CreateDelegationTokenResponse, code int16) {
		resp.ErrorCode, resp.PrincipalType, resp.PrincipalName = code, orEmpty(req.OwnerPrincipalType), *req.OwnerPrincipalName
		resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = -1, -1, -1
	})
})

// DescribeDelegationToken lists the tokens that the client owns, has requested or may renew, and those with Describe on
// the token or DescribeTokens on its owner.
var DescribeDelegationToken = rule(func(c caller, _ *kmsg.DescribeDelegationTokenRequest) decision {
	return amend(func(resp *kmsg.DescribeDelegationTokenResponse) {
		resp.TokenDetails = slices.DeleteFunc(resp.TokenDetails, func(t kmsg.DescribeDelegationTokenResponseTokenDetail) bool {
			owner := principal(t.PrincipalType, t.PrincipalName)
			holders := []string{owner, principal(t.TokenRequesterPrincipalType, t.TokenRequesterPrincipalName)}
			for _, r := range t.Renewers {
				holders = append(holders, principal(r.PrincipalType, r.PrincipalName))
			}
			return !slices.Contains(holders, c.client.Principal.Name) && !c.may(describe, token(t.TokenID)) && !c.may(describeTokens, user(owner))
		})
	})
})

func principal(kind, name string) string { return kind + ":" + name }

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
