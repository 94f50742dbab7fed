package meta

import (
	"slices"

	"millrace/broker/config"
)

// securityProtocols maps each security protocol to its number in Kafka.
var securityProtocols = map[string]int16{"PLAINTEXT": 0, "SSL": 1, "SASL_PLAINTEXT": 2, "SASL_SSL": 3}

// registration returns this node's registration record, without the incarnation ID and epoch, which are set when the
// record is written. A port that is chosen at bind time is registered as 0.
func registration(cfg *config.Broker) *RegisterBrokerRecord {
	r := &RegisterBrokerRecord{
		BrokerID: cfg.NodeID,
		Features: []BrokerFeature{{metadataVersion, metadataLevel, metadataLevel}},
	}
	if cfg.Rack != "" {
		r.Rack = &cfg.Rack
	}
	for _, l := range cfg.Listeners {
		r.EndPoints = append(r.EndPoints, BrokerEndPoint{
			Name: l.Name, Host: l.AdvertisedHost, Port: uint16(l.AdvertisedPort), SecurityProtocol: securityProtocols[l.Protocol],
		})
	}
	return r
}

// same reports whether other, which may be nil, describes the node as r does.
func (r *RegisterBrokerRecord) same(other *RegisterBrokerRecord) bool {
	if other == nil || r.Fenced != other.Fenced || (r.Rack == nil) != (other.Rack == nil) {
		return false
	}
	return (r.Rack == nil || *r.Rack == *other.Rack) &&
		slices.Equal(r.EndPoints, other.EndPoints) && slices.Equal(r.Features, other.Features)
}
