package meta

import (
	"maps"
	"net"
	"slices"
	"sort"
	"strconv"

	"millrace/broker/base/config"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// The feature metadata.version, and its level (4.4-IV2) that matches the records written here. The first controller of
// a cluster finalizes it with a FeatureLevelRecord.
const (
	MetadataVersion       = "metadata.version"
	MetadataLevel   int16 = 33
)

// Node is one registered broker.
type Node struct {
	ID          int32
	Rack        string // empty: none
	Epoch       isr.BrokerEpoch
	Incarnation ID
	Status      election.Status
	LogDirs     []ID // the log dirs that have not failed
	EndPoints   []BrokerEndPoint
	Features    []BrokerFeature

	logDirs []election.UUID // LogDirs again, so that an election need not convert them for each partition
}

// nodes returns the brokers in the order of their IDs.
func nodes(registrations map[int32]*RegisterBrokerRecord) []Node {
	var out []Node
	for _, id := range slices.Sorted(maps.Keys(registrations)) {
		r := registrations[id]
		n := Node{ID: id, Epoch: isr.BrokerEpoch(r.BrokerEpoch), Incarnation: r.IncarnationID, Status: r.status(), EndPoints: r.EndPoints}
		n.Features = r.Features
		if len(r.LogDirs) > 0 {
			n.LogDirs, n.logDirs = r.LogDirs, ConvertIDs[election.UUID](r.LogDirs)
		}
		if r.Rack != nil {
			n.Rack = *r.Rack
		}
		out = append(out, n)
	}
	return out
}

func (r *RegisterBrokerRecord) status() election.Status {
	switch {
	case r.Fenced && r.InControlledShutdown:
		return election.Stopped
	case r.Fenced:
		return election.Fenced
	case r.InControlledShutdown:
		return election.Stopping
	}
	return election.Active
}

// statusFlags is the inverse of RegisterBrokerRecord.status.
func statusFlags(s election.Status) (fenced, inControlledShutdown bool) {
	return s == election.Fenced || s == election.Stopped, s == election.Stopping || s == election.Stopped
}

// Broker returns the registration of a broker.
func (im *Image) Broker(id int32) (Node, bool) {
	i := sort.Search(len(im.Brokers), func(i int) bool { return im.Brokers[i].ID >= id }) // by index, because a Node is large
	if i == len(im.Brokers) || im.Brokers[i].ID != id {
		return Node{}, false
	}
	return im.Brokers[i], true
}

// ActiveBrokers returns the IDs of the active brokers, in the order of Brokers.
func (im *Image) ActiveBrokers() (ids []int32) {
	for _, b := range im.Brokers {
		if b.Status == election.Active {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// HasBroker reports whether a broker is registered.
func (im *Image) HasBroker(id int32) bool {
	_, ok := im.Broker(id)
	return ok
}

// EndPoint returns the address that a broker has registered for the named listener. For config.HTTPListener that is the
// inter-broker listener, through which the HTTP callers of other nodes reach the broker.
func (im *Image) EndPoint(broker int32, listener string) (host string, port int32, ok bool) {
	r := im.registrations[broker]
	if r == nil {
		return "", 0, false
	}
	for _, e := range r.EndPoints {
		if e.Name == listener || listener == config.HTTPListener { // the inter-broker listener is registered first
			return e.Host, int32(e.Port), true
		}
	}
	return "", 0, false
}

// ReplicaOffline reports whether the replica of p on a broker is offline, as a Metadata response lists it: the broker
// is unregistered or fenced, or the replica's log dir has failed.
func (im *Image) ReplicaOffline(p *Partition, broker int32) bool {
	n, ok := im.Broker(broker)
	if !ok || n.Status == election.Fenced || n.Status == election.Stopped {
		return true
	}
	dir := p.Directory(broker)
	return !dir.IsZero() && !slices.Contains(n.LogDirs, dir)
}

// BrokerInfo is the part of a broker's registration that elections do not depend on.
type BrokerInfo struct {
	Rack      string // empty: none
	EndPoints []BrokerEndPoint
	Features  []BrokerFeature
	// Settings is config.Broker.SettingsForController. It is stored apart from the registration; see Image.BrokerSetting.
	Settings map[string]string
}

// securityProtocols maps each security protocol to its number in Kafka.
var securityProtocols = map[config.SecurityProtocol]int16{config.Plaintext: 0, config.SSL: 1, config.SASLPlaintext: 2, config.SASLSSL: 3}

// Address returns HOST:PORT.
func (e BrokerEndPoint) Address() string { return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))) }

// Protocol returns the listener's security protocol, or "" if its number is unknown.
func (e BrokerEndPoint) Protocol() config.SecurityProtocol {
	for protocol, number := range securityProtocols {
		if number == e.SecurityProtocol {
			return protocol
		}
	}
	return ""
}

// LocalBrokerInfo describes the node that cfg configures. EndPoints is in the order of cfg.Listeners. A port that is
// chosen at bind time is 0, and the caller must fill it in.
func LocalBrokerInfo(cfg *config.Broker) BrokerInfo {
	info := BrokerInfo{Rack: cfg.Rack, Features: []BrokerFeature{
		{MetadataVersion, MetadataLevel, MetadataLevel}, {LevelFeature, OldestLevel, HighestLevel},
	}}
	for _, name := range []string{TransactionFeature, GroupFeature, ShareFeature, StreamsFeature} {
		info.Features = append(info.Features, BrokerFeature{name, 0, protocolFeatures[name]})
	}
	for _, l := range cfg.Listeners {
		info.EndPoints = append(info.EndPoints, BrokerEndPoint{
			Name: l.Name, Host: l.AdvertisedHost, Port: uint16(l.AdvertisedPort), SecurityProtocol: securityProtocols[l.Protocol],
		})
	}
	return info
}

// record returns a registration that has only the fields of info.
func (info BrokerInfo) record(broker int32) *RegisterBrokerRecord {
	r := &RegisterBrokerRecord{BrokerID: broker, EndPoints: info.EndPoints, Features: info.Features}
	if info.Rack != "" {
		r.Rack = &info.Rack
	}
	return r
}
