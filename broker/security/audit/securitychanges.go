package audit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/wire"
)

func aclResult(a meta.ACL, code int16) Resource {
	if a.IsMembership() {
		return result(role, strings.TrimPrefix(a.ResourceName, meta.RolePrefix), code, "member=%q", a.Principal)
	}
	return result(a.ResourceType.String(), a.ResourceName, code, "pattern=%v permission=%v operation=%v host=%q principal=%q",
		a.PatternType, a.Permission, a.Operation, a.Host, a.Principal)
}

func createACLs(req *kmsg.CreateACLsRequest, resp *kmsg.CreateACLsResponse, add func(Resource)) {
	for i := range min(len(req.Creations), len(resp.Results)) {
		add(aclResult(meta.ACLOf(req.Creations[i]), resp.Results[i].ErrorCode))
	}
}

// deleteACLs lists the ACLs that were deleted, and the filters that have failed.
func deleteACLs(req *kmsg.DeleteACLsRequest, resp *kmsg.DeleteACLsResponse, add func(Resource)) {
	for i := range min(len(req.Filters), len(resp.Results)) {
		if f, code := req.Filters[i], resp.Results[i].ErrorCode; code != 0 {
			add(result(f.ResourceType.String(), *cmp.Or(f.ResourceName, new("")), code, ""))
		}
		for _, m := range resp.Results[i].MatchingACLs {
			pattern := meta.Pattern{ResourceType: m.ResourceType, PatternType: m.ResourcePatternType, ResourceName: m.ResourceName}
			acl := meta.ACL{Pattern: pattern, Principal: m.Principal, Host: m.Host, Operation: m.Operation, Permission: m.PermissionType}
			add(aclResult(acl, m.ErrorCode))
		}
	}
}

func alterCredentials(req *kmsg.AlterUserSCRAMCredentialsRequest, resp *kmsg.AlterUserSCRAMCredentialsResponse, add func(Resource)) {
	codes := make(map[string]int16)
	for _, r := range resp.Results {
		codes[r.User] = cmp.Or(codes[r.User], r.ErrorCode)
	}
	for _, d := range req.Deletions {
		add(result(user, d.Name, codes[d.Name], "DELETE %s", meta.ScramName(d.Mechanism)))
	}
	for _, u := range req.Upsertions {
		add(result(user, u.Name, codes[u.Name], "SET %s", meta.ScramName(u.Mechanism)))
	}
}

// quotaEntity names an entity in the same way whatever the order of its parts.
func quotaEntity[Part kmsg.AlterClientQuotasRequestEntryEntity | kmsg.AlterClientQuotasResponseEntryEntity](parts []Part) string {
	var names []string
	for _, entityType := range meta.QuotaEntityTypes {
		for _, part := range parts {
			if p := kmsg.AlterClientQuotasRequestEntryEntity(part); p.Type == entityType {
				names = append(names, p.Type+"="+*cmp.Or(p.Name, new("<default>")))
			}
		}
	}
	return strings.Join(names, ",")
}

// quotaKey identifies an entity by its last part of each type, including the types that make it invalid.
func quotaKey[Part kmsg.AlterClientQuotasRequestEntryEntity | kmsg.AlterClientQuotasResponseEntryEntity](parts []Part) string {
	var names []string
	for _, part := range wire.LastOfEach(parts, func(p Part) string { return kmsg.AlterClientQuotasRequestEntryEntity(p).Type }) {
		p := kmsg.AlterClientQuotasRequestEntryEntity(part)
		names = append(names, fmt.Sprintf("%q %t %q", p.Type, p.Name == nil, *cmp.Or(p.Name, new(""))))
	}
	slices.Sort(names)
	return strings.Join(names, ",")
}

func alterQuotas(req *kmsg.AlterClientQuotasRequest, resp *kmsg.AlterClientQuotasResponse, add func(Resource)) {
	changes := requested[string]{}
	for _, e := range req.Entries {
		var ops []string
		for _, op := range e.Ops {
			if op.Remove {
				ops = append(ops, "DELETE "+op.Key)
			} else {
				ops = append(ops, fmt.Sprintf("SET %s=%v", op.Key, op.Value))
			}
		}
		changes.add(quotaKey(e.Entity), "%s", strings.Join(ops, separator))
	}
	for _, e := range resp.Entries {
		add(result(quota, quotaEntity(e.Entity), e.ErrorCode, "%s", changes.take(quotaKey(e.Entity), e.ErrorCode)))
	}
}

func createToken(_ *kmsg.CreateDelegationTokenRequest, resp *kmsg.CreateDelegationTokenResponse, add func(Resource)) {
	add(result(token, resp.TokenID, resp.ErrorCode, "owner=%q", resp.PrincipalType+":"+resp.PrincipalName))
}

// renewToken and expireToken cannot name the token, because their requests identify it only by its secret.
func renewToken(_ *kmsg.RenewDelegationTokenRequest, resp *kmsg.RenewDelegationTokenResponse, add func(Resource)) {
	add(result(token, "", resp.ErrorCode, "expiry_ms=%d", resp.ExpiryTimestamp))
}

func expireToken(_ *kmsg.ExpireDelegationTokenRequest, resp *kmsg.ExpireDelegationTokenResponse, add func(Resource)) {
	add(result(token, "", resp.ErrorCode, "expiry_ms=%d", resp.ExpiryTimestamp))
}
