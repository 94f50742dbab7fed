package dirmeta

import (
	"strings"
	"testing"
)

func TestEachKindOfNameFitsAndIsDistinguishable(t *testing.T) {
	for _, topic := range []string{"orders", "eu.orders-2024", "orders.orphan", "orders-0.orphan-1", "a-delete", "a-future", strings.Repeat("t", 249)} {
		partition := topic + "-4711"
		for kind, name := range map[string]string{
			"partition": partition,
			"future":    FutureName(topic, 4711),
			"deleted":   DeletedName(partition),
			"orphan":    OrphanName(partition, 1_700_000_000_000_000_000),
		} {
			if len(name) > maxNameBytes {
				t.Errorf("%s: %d bytes", name, len(name))
			}
			if got, p, ok := ParsePartition(name); ok != (kind == "partition") || ok && (got != topic || p != 4711) {
				t.Errorf("ParsePartition(%q) = %q, %d, %v", name, got, p, ok)
			}
			if p, ok := ParseFuture(name); ok != (kind == "future") || ok && p != 4711 {
				t.Errorf("ParseFuture(%q) = %d, %v", name, p, ok)
			}
			if IsDeleted(name) != (kind == "deleted") {
				t.Errorf("IsDeleted(%q) = %v", name, IsDeleted(name))
			}
		}
	}
}
