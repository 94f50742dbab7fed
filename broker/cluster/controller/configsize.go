package controller

import (
	"strings"

	"millrace/broker/meta"
	"millrace/net/fair"
)

// The size of configs is the memory that they take once they are parsed. The time to parse them is about proportional.
const (
	// DefaultMaxConfigBytes is the default limit on the configs of all topics and groups.
	DefaultMaxConfigBytes = 256 << 20
	// maxConfigBytesPerRequest allows 10,000 topics with eight configs each.
	maxConfigBytesPerRequest = 16 << 20

	resourceBytes = 512
	entryBytes    = 64
	listItemBytes = 24
	// A broker's configs are validated together with all others, and a pattern is compiled.
	brokerResourceBytes = 16 << 10
	patternBytes        = 64 << 10
)

func (rs *Rules) entrySize(key, value string) int {
	size, commas := entryBytes+len(key)+len(value), strings.Count(value, ",")
	for _, c := range rs.Compiled {
		if c.Name == key {
			return size + c.Bytes(value)
		}
	}
	if key == "match" {
		return size + (commas+1)*patternBytes
	}
	return size + commas*listItemBytes
}

// configSize returns the size of a resource's overrides.
func (rs *Rules) configSize(name string, overrides map[string]string) int {
	if len(overrides) == 0 {
		return 0
	}
	size := resourceBytes + len(name)
	for key, value := range overrides {
		size += rs.entrySize(key, value)
	}
	return size
}

// size returns the size of the configs that the alteration makes the controller parse, or any number above limit.
func (a *alteration) size(rs *Rules, im *meta.Image, limit int) int {
	stored := min(rs.configSize(a.resource.Name, im.Overrides(a.resource)), maxConfigBytesPerRequest/2) // so that any can be deleted
	size := max(stored, resourceBytes+len(a.resource.Name))
	if a.resource.Type == meta.BrokerResource {
		size += brokerResourceBytes
	}
	for _, op := range a.ops {
		if op.value != nil && size <= limit {
			size += rs.entrySize(op.key, *op.value)
		}
	}
	return size
}

func (c *Controller) tooManyConfigs(user fair.User) *apiError {
	return c.overLimit(user, "The configs of one request can take at most %d MiB once they are parsed. Send fewer at a time.",
		maxConfigBytesPerRequest>>20)
}
