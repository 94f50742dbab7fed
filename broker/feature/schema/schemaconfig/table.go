package schemaconfig

import (
	"slices"
	"strconv"

	"millrace/broker/base/config"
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

// Validation says how much of a key or a value is checked against its schema.
type Validation uint8

// The values of KeyValidation and ValueValidation.
const (
	ValidateNothing Validation = iota
	ValidateID
	ValidateFully
)

// Levels is attached to a config.Topic that validates its keys or its values.
type Levels struct{ Key, Value Validation }

// Extension returns the configs for a config.Table.
func Extension() config.Extension {
	return config.Extension{
		Name:         "schema",
		Broker:       config.Rows{Options: brokerRows},
		Topic:        config.Rows{Options: topicRows, Harmless: []string{KeyValidation, ValueValidation}},
		ResolveTopic: resolveTopic, Exposure: exposure, Settings: addSetting,
	}
}

var brokerRows = []*config.Option{
	{Name: RegistryListener, Type: config.String, Default: "", Bounds: config.HostPortOrEmpty, Unlisted: true,
		Doc: "The HOST:PORT of the schema registry's REST API, which has the logins and the TLS of the HTTP server. The registry is " +
			"on if any broker has this, and then owns the topic _schemas. Millrace only."},
	{Name: RegistryURL, Type: config.Password, Null: true, Unlisted: true,
		Doc: "An external schema registry, as https://USER:PASSWORD@HOST:PORT, from which validation, filters, the console and the " +
			"command line read. Set it on every broker. Millrace only."},
}

var topicRows = []*config.Option{
	{Name: KeyValidation, Type: config.String, Default: "none", Bounds: config.OneOf(validations...), Unlisted: true,
		Doc: "Like schema.validation.value, for keys and the subject TOPIC-key. Millrace only."},
	{Name: ValueValidation, Type: config.String, Default: "none", Bounds: config.OneOf(validations...), Unlisted: true,
		Doc: "What a produced value must have: with id, the ID of a schema of the subject TOPIC-value; with full, also a payload " +
			"that fits the schema. Null values pass. Millrace only."},
}

func resolveTopic(t *config.Topic, v config.Values, _ map[string]string) error {
	if l := (Levels{validationOf(v[KeyValidation]), validationOf(v[ValueValidation])}); l != (Levels{}) {
		t.Attach(&l)
	}
	return nil
}

func exposure(b *config.Broker) []config.Warning {
	listener := RegistryOf(b).Listener
	if listener == "" || config.IsLoopback(listener) || b.HTTPRequiresLogin() {
		return nil
	}
	const message = "the schema registry is reachable from other machines WITHOUT AUTHENTICATION"
	return []config.Warning{{Message: message, Attrs: []any{RegistryListener, listener}}}
}

// Registry holds the configs of the schema registry. At most one of them is set.
type Registry struct{ Listener, URL string }

// RegistryOf returns the configs of the schema registry. A node that is only a controller has none.
func RegistryOf(b *config.Broker) Registry {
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

func addSetting(b *config.Broker, settings map[string]string) {
	if setting := RegistryOf(b).Setting(); setting != "" {
		settings[RegistrySetting] = setting
	}
}

var validations = []string{"none", "id", "full"}

func validationOf(v any) Validation {
	return Validation(slices.Index(validations, v.(string)))
}

// registryBatchBytes is more than the size of any batch of the registry.
const registryBatchBytes = 8 << 20

// RegistryRequirements apply to the topic of the schema registry while that is on.
var RegistryRequirements = slices.Concat(config.CompactedStateRequirements, config.Requirements{
	{Name: "segment.bytes", Kind: config.MinimumValue, Value: strconv.Itoa(registryBatchBytes)},
	{Name: "errors.deadletterqueue.group.enable", Kind: config.ExactValue, Value: "false"},
	{Name: config.ViewSource, Kind: config.ExactValue, Value: ""},
})

// RegistryTopicOverrides returns the configs with which the registry creates its topic. Small segments are compacted soon, which
// keeps a load short. A mirror applies max.message.bytes.
func RegistryTopicOverrides() map[string]string {
	return map[string]string{
		"cleanup.policy": "compact", "segment.bytes": strconv.Itoa(2 * registryBatchBytes),
		"max.message.bytes": strconv.Itoa(registryBatchBytes),
	}
}
