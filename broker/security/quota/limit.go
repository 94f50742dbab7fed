package quota

import (
	"math"
	"net/netip"

	"millrace/broker/meta"
)

// owner identifies the clients that share a bucket. The fields that do not separate them are zero.
type owner struct {
	user, clientID string
	address        netip.Addr
	listener       string
}

// limit is the quota of one kind that applies to a client. The zero limit means that there is none.
type limit struct {
	rate  float64 // per second, in the unit of the quota's value
	owner owner
}

func (l limit) exists() bool { return l.rate > 0 }

// precedence lists the shapes of the entities that can match a client, as user and client ID. The first match wins.
var precedence = [...][2]meta.QuotaNameKind{
	{meta.QuotaNamed, meta.QuotaNamed},
	{meta.QuotaNamed, meta.QuotaDefault},
	{meta.QuotaNamed, meta.QuotaAbsent},
	{meta.QuotaDefault, meta.QuotaNamed},
	{meta.QuotaDefault, meta.QuotaDefault},
	{meta.QuotaDefault, meta.QuotaAbsent},
	{meta.QuotaAbsent, meta.QuotaNamed},
	{meta.QuotaAbsent, meta.QuotaDefault},
}

// findLimit returns a client's quota of one kind. A default gives each name that it matches a bucket of its own.
func findLimit(set *meta.QuotaSet, kind Kind, user, clientID string) limit {
	for _, shape := range precedence {
		var e meta.QuotaEntity
		var o owner
		e.User, o.user = entityPart(shape[0], user)
		e.ClientID, o.clientID = entityPart(shape[1], clientID)
		if rate := rateOf(set, e, kind); rate > 0 {
			return limit{rate, o}
		}
	}
	return limit{}
}

// maxOwnerBytes bounds the names that a bucket keeps. Longer names share a default quota if they begin alike.
const maxOwnerBytes = 256

// entityPart returns the part of an entity that matches name, and the corresponding field of the owner.
func entityPart(kind meta.QuotaNameKind, name string) (_ meta.QuotaName, owner string) {
	switch kind {
	case meta.QuotaNamed:
		return meta.QuotaName{Kind: kind, Name: name}, name
	case meta.QuotaDefault:
		return meta.QuotaName{Kind: kind}, name[:min(len(name), maxOwnerBytes)]
	}
	return meta.QuotaName{}, ""
}

// rateOf returns the value of a quota, or 0. The result is finite, whatever the metadata log holds.
func rateOf(set *meta.QuotaSet, e meta.QuotaEntity, kind Kind) float64 {
	if rate := set.Of(e)[kind.String()]; rate > 0 {
		return min(rate, math.MaxInt64)
	}
	return 0
}

// addressRates returns the connection rates by address, with the default under the zero address. Entities cannot be
// looked up directly, because an address has several spellings.
func addressRates(set *meta.QuotaSet) map[netip.Addr]float64 {
	rates := make(map[netip.Addr]float64)
	for _, e := range set.Entities() {
		if address, ok := parseAddress(e.IP); ok {
			rates[address] = rateOf(set, e, AddressConnects)
		}
	}
	return rates
}

// parseAddress returns the address in the ip part of an entity, or the zero address for the default.
func parseAddress(ip meta.QuotaName) (_ netip.Addr, ok bool) {
	if ip.Kind != meta.QuotaNamed {
		return netip.Addr{}, ip.Kind == meta.QuotaDefault
	}
	address, err := netip.ParseAddr(ip.Name)
	return address.Unmap(), err == nil
}
