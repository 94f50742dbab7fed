// Package config owns the tables of broker, topic, group and client metrics configs. Each row has a name, a type, a
// default, bounds, an update mode and a description. Parsing, validation, DescribeConfigs and docs/configuration.md all
// use the same rows.
//
// A Table has the rows of this package and those of each feature's Extension (extension.go). It loads a Broker, which keeps it.
//
// Broker rows (the *_table.go files) are set statically, from a server.properties file, the environment and flags, or
// dynamically, through the metadata log. Topic rows (topic_table.go) and group rows (group.go) name the broker configs
// that provide their default. The first of these sources that has a value wins:
//
//	topic or group override > dynamic per broker > dynamic cluster-wide > static > default
//
// The node may then replace the value (adjust.go), and so may the cluster (ineffect.go in package meta).
//
// Values are stored as strings, as in Kafka. Load resolves provider placeholders (providers.go) and units (units.go)
// in static values first; dynamic values are stored as the client sent them.
//
// A Kafka config that has no effect here is accepted with a warning (kafka_table.go), unless it turns on a security
// feature that Millrace lacks. An unknown static key causes only a warning, because plugins often share the file. An
// invalid value is always an error, in Kafka's wording where Kafka has one.
//
// Broker, Topic and Group are the typed results. They are immutable and safe for concurrent use; a config change creates
// new ones. Only Load and ReadProperties read files, so event loops must not call them.
package config
