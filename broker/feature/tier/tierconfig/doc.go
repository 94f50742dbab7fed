// Package tierconfig owns the configs of tiered storage and backups, including those that Kafka has (KIP-405).
// The client commands import it, so it must stay portable.
package tierconfig
