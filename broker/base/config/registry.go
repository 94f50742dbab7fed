package config

import (
	"slices"
	"strconv"
)

// The configs of schemas.
const (
	RegistryListener = "schema.registry.listener"
	RegistryURL      = "schema.registry.url"
	KeyValidation    = "schema.validation.key"
	ValueValidation  = "schema.validation.value"
)

// RegistrySetting is a key in SettingsForController of a broker with a registry. Its value is OwnRegistry or ExternalRegistry.
const RegistrySetting = "schema.registry"

// The values of RegistrySetting.
const (
	OwnRegistry      = "own"
	ExternalRegistry = "external"
)

var registryTable = []Option{
	{Name: RegistryListener, Type: String, Default: "", Bounds: hostPortOrEmpty, Unlisted: true,
		Doc: "The HOST:PORT of the schema registry's REST API, which has the logins and the TLS of the HTTP server. The registry is on if any broker has this, and then owns the topic _schemas. Millrace only."},
	{Name: RegistryURL, Type: Password, Null: true, Unlisted: true,
		Doc: "An external schema registry, as https://USER:PASSWORD@HOST:PORT, from which validation, filters, the console and the command line read. Set it on every broker. Millrace only."},
}

// Registry holds the configs of the schema registry. At most one of them is set.
type Registry struct{ Listener, URL string }

// Registry returns the configs of the schema registry. A node that is only a controller has none.
func (b *Broker) Registry() Registry {
	if !b.Cluster.IsBroker {
		return Registry{}
	}
	listener, _ := b.Static(RegistryListener)
	url, _ := b.Static(RegistryURL)
	return Registry{listener, url}
}

// Setting returns the value of RegistrySetting, or "".
func (r Registry) Setting() string {
	switch {
	case r.Listener != "":
		return OwnRegistry
	case r.URL != "":
		return ExternalRegistry
	}
	return ""
}

// Loopback reports whether only this machine can reach the listener.
func (r Registry) Loopback() bool {
	host, _, _ := splitHostPort(r.Listener)
	return isLoopback(host)
}

// Validation says how much of a key or a value is checked against its schema.
type Validation uint8

// The values of KeyValidation and ValueValidation.
const (
	ValidateNothing Validation = iota
	ValidateID
	ValidateFully
)

var validations = []string{"none", "id", "full"}

func validationOf(v any) Validation { return Validation(slices.Index(validations, v.(string))) }

// registryBatchBytes is more than the size of any batch of the registry.
const registryBatchBytes = 8 << 20

// RegistryRequirements apply to the topic of the schema registry while that is on.
var RegistryRequirements = slices.Concat(CompactedStateRequirements, Requirements{
	{"segment.bytes", minimumValue, strconv.Itoa(registryBatchBytes)},
	{"errors.deadletterqueue.group.enable", exactValue, "false"},
	{ViewSource, exactValue, ""},
})

// RegistryTopicOverrides returns the configs with which the registry creates its topic. Small segments are compacted soon, which
// keeps a load short. A mirror applies max.message.bytes.
func RegistryTopicOverrides() map[string]string {
	return map[string]string{
		"cleanup.policy": "compact", "segment.bytes": strconv.Itoa(2 * registryBatchBytes), "max.message.bytes": strconv.Itoa(registryBatchBytes),
	}
}
