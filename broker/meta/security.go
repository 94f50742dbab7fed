package meta

import (
	"bytes"
	"maps"
	"slices"

	"millrace/broker/base/config"
)

// security is the part of an image that says who may connect, what they may do, and how fast. The zero value is empty.
type security struct {
	acls   *ACLSet
	quotas *QuotaSet
	scram  shards[scramKey, *UserScramCredentialRecord]
	tokens shards[string, *DelegationTokenRecord]
}

// securityDraft holds the changes of a draft to security. A nil field is unchanged.
type securityDraft struct {
	acls   *aclEdit
	quotas *shardEdit[QuotaEntity, map[string]float64]
	scram  *shardEdit[scramKey, *UserScramCredentialRecord]
	tokens *shardEdit[string, *DelegationTokenRecord]
}

// editOnce returns *edit, after starting it from base if it is nil.
func editOnce[K comparable, V any](edit **shardEdit[K, V], base *shards[K, V]) *shardEdit[K, V] {
	if *edit == nil {
		*edit = editOf(base)
	}
	return *edit
}

func (d securityDraft) index(next *security) {
	if d.acls != nil {
		next.acls = d.acls.finish()
	}
	if d.quotas != nil {
		next.quotas = &QuotaSet{d.quotas.next}
	}
	if d.scram != nil {
		next.scram = d.scram.next
	}
	if d.tokens != nil {
		next.tokens = d.tokens.next
	}
}

// IsSecretConfig reports whether the value of a config must not be shown. As in Kafka, an unknown broker config may be a
// secret.
func IsSecretConfig(t *config.Table, of ResourceType, key string) bool {
	o := t.BrokerOption(key)
	return of == BrokerResource && (o == nil || o.Sensitive())
}

func (im *Image) eachSecurityRecord(f func(Change)) {
	byID := func(a, b *AccessControlEntryRecord) int { return bytes.Compare(a.ID[:], b.ID[:]) }
	for _, r := range sortedValues(&im.ACLs().byID, byID) {
		f(r)
	}
	for _, r := range im.ScramCredentials() {
		f(r)
	}
	for _, r := range im.DelegationTokens() {
		f(r)
	}
	for _, entity := range im.Quotas().Entities() {
		values := im.Quotas().Of(entity)
		for _, key := range slices.Sorted(maps.Keys(values)) {
			f(&ClientQuotaRecord{Entity: entity, Key: key, Value: values[key]})
		}
	}
}
