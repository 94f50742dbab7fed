package quota

import "math"

// Kind is the resource that a quota limits.
type Kind int

// The kinds of quota.
const (
	Produce         Kind = iota // bytes of Produce requests per second
	Consume                     // bytes of fetched records per second
	RequestTime                 // percent of one core
	Mutation                    // partitions created or deleted per second
	AddressConnects             // new connections from one address per second
	BrokerConnects              // new connections per second; a broker config, not a quota of an entity
	numKinds
)

// kinds has the key of each Kind, and the rules for its values.
var kinds = [numKinds]struct {
	key        string
	maxInteger float64 // the largest value, which must be an integer; 0 if any positive number is allowed
}{
	Produce:         {"producer_byte_rate", math.MaxInt64},
	Consume:         {"consumer_byte_rate", math.MaxInt64},
	RequestTime:     {key: "request_percentage"},
	Mutation:        {key: "controller_mutation_rate"},
	AddressConnects: {"connection_creation_rate", math.MaxInt32},
	BrokerConnects:  {key: "max.connection.creation.rate"},
}

// String returns the key under which the quota is configured.
func (k Kind) String() string { return kinds[k].key }
