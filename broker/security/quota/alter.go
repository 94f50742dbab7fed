package quota

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/wire"
)

// maxNameBytes is the longest name that version 0 of DescribeClientQuotas can return.
const maxNameBytes = math.MaxInt16

// Alteration is the result for one entity of an AlterClientQuotas request.
type Alteration struct {
	Entity  []kmsg.AlterClientQuotasResponseEntryEntity
	Err     error         // why the entry is invalid; the text is for the client
	Changes []meta.Change // empty if Err is set or the quotas already have these values
}

// Alter validates the entries of an AlterClientQuotas request against the current quotas. An entity that occurs more than
// once gets a single result, with an error.
func Alter(set *meta.QuotaSet, entries []kmsg.AlterClientQuotasRequestEntry) []Alteration {
	var results []Alteration
	index := make(map[meta.QuotaEntity]int)
	for _, entry := range entries {
		var a Alteration
		entry.Entity = wire.LastOfEach(entry.Entity, func(p kmsg.AlterClientQuotasRequestEntryEntity) string { return p.Type })
		for _, part := range entry.Entity {
			a.Entity = append(a.Entity, kmsg.AlterClientQuotasResponseEntryEntity(part))
		}
		var e meta.QuotaEntity
		if e, a.Err = parseEntity(entry.Entity); a.Err == nil {
			if i, twice := index[e]; twice {
				results[i].Changes, results[i].Err = nil, errors.New("the request has the entity more than once")
				continue
			}
			index[e] = len(results)
			a.Changes, a.Err = changes(e, set.Of(e), entry.Ops)
		}
		results = append(results, a)
	}
	return results
}

func parseEntity(parts []kmsg.AlterClientQuotasRequestEntryEntity) (e meta.QuotaEntity, err error) {
	if len(parts) == 0 {
		return e, errors.New("the entity is empty")
	}
	for _, p := range parts {
		part := e.Part(p.Type)
		switch {
		case part == nil:
			return e, unknownType(p.Type)
		case p.Name != nil && (*p.Name == "" || len(*p.Name) > maxNameBytes):
			return e, fmt.Errorf("the name of a %s entity must have 1 to %d bytes", p.Type, maxNameBytes)
		}
		*part = meta.NewQuotaName(p.Name)
	}
	return e, checkCombination(e)
}

func unknownType(entityType string) error {
	return fmt.Errorf("unknown entity type %.100q; the types are user, client-id and ip", entityType)
}

func checkCombination(e meta.QuotaEntity) error {
	if e.IP.Kind != meta.QuotaAbsent && e != (meta.QuotaEntity{IP: e.IP}) {
		return errors.New("the entity type ip cannot be combined with user or client-id")
	}
	return nil
}

// changes returns the records that apply ops to the current quotas of e. Any key may be removed.
func changes(e meta.QuotaEntity, current map[string]float64, ops []kmsg.AlterClientQuotasRequestEntryOp) ([]meta.Change, error) {
	// Quotas that come from Kafka may name a host. They have no effect, but can be removed.
	_, isAddress := parseAddress(e.IP)
	if e.IP.Kind != meta.QuotaAbsent && !isAddress && (current == nil || slices.ContainsFunc(ops, isSet)) {
		return nil, fmt.Errorf("%.100q is not an IP address; host names are not accepted", e.IP.Name)
	}
	var records []meta.Change
	seen := make(map[string]bool)
	for _, op := range ops {
		if seen[op.Key] {
			return nil, fmt.Errorf("the entry has the key %.100q more than once", op.Key)
		}
		seen[op.Key] = true
		value, exists := current[op.Key]
		if op.Remove {
			if exists {
				records = append(records, &meta.ClientQuotaRecord{Entity: e, Key: op.Key, Remove: true})
			}
			continue
		}
		if err := checkQuota(e, op.Key, op.Value); err != nil {
			return nil, err
		}
		if value != op.Value {
			records = append(records, &meta.ClientQuotaRecord{Entity: e, Key: op.Key, Value: op.Value})
		}
	}
	return records, nil
}

func isSet(op kmsg.AlterClientQuotasRequestEntryOp) bool { return !op.Remove }

// checkQuota checks that e may have a quota with this key and value.
func checkQuota(e meta.QuotaEntity, key string, value float64) error {
	allowed := []Kind{Produce, Consume, RequestTime, Mutation}
	if e.IP.Kind != meta.QuotaAbsent {
		allowed = []Kind{AddressConnects}
	}
	i := slices.IndexFunc(allowed, func(k Kind) bool { return k.String() == key })
	if i < 0 {
		return fmt.Errorf("unknown key %.100q; the keys of this entity are %v", key, allowed)
	}
	switch most := kinds[allowed[i]].maxInteger; {
	case math.IsNaN(value) || value <= 0:
		return fmt.Errorf("%s must be greater than 0", key)
	case most > 0 && (value > most || math.Mod(value, 1) > 1e-6):
		return fmt.Errorf("%s must be an integer of at most %.4g", key, most)
	}
	return nil
}
