package config

import (
	"slices"
	"strings"
)

// Extension adds the configs of one feature to a Table. Only Name is required. Any goroutine may call the functions, which
// must depend on nothing but their arguments.
type Extension struct {
	// Name orders the extensions of a Table. Their functions run in that order, after the core's rules, and the first error wins.
	Name                 string
	Broker, Topic, Group Rows

	// ResolveTopic checks a topic's values against each other, corrects in v those it replaces, and keeps what it needs with t.Attach.
	ResolveTopic func(t *Topic, v Values, overrides map[string]string) error
	// TopicDefault returns what replaces the broker's default of any topic config, in a topic with the given overrides.
	TopicDefault func(b *Broker, o *Option, overrides map[string]string) (value any, ok bool)
	// PredictTopic corrects the result of Table.TopicValues where ResolveTopic would ignore a value. Any value may be nil.
	PredictTopic func(v Values, overrides map[string]string)
	// InternalTopics precede the Requirements of every internal topic.
	InternalTopics Requirements

	// ResolveGroup keeps what the feature needs of a group's values with g.Attach.
	ResolveGroup func(g *Group, value func(name string) any)

	// CheckBroker refuses broker configs that are valid individually but not together.
	CheckBroker func(*Broker) error
	// Exposure reports what a node's static configs let others reach without credentials.
	Exposure func(*Broker) []Warning
	// Settings adds to the result of SettingsForController.
	Settings func(b *Broker, settings map[string]string)
	// SecurityPrefixes begin the names that stop the start if they are unknown, because a typo could expose data.
	SecurityPrefixes []string
}

// Rows are configs of one type of resource.
type Rows struct {
	Options []*Option
	// Each config that can change at run time is named in Risks or in Harmless. A broker config that gives a topic or group
	// config its default shares that config's entry.
	Risks    map[string]Risk
	Harmless []string

	byName map[string]*Option // only in a Table
}

// Attachments hold what extensions have resolved for a Topic or a Group. An extension attaches nothing if its feature is not used.
type Attachments []any

// Attach keeps a pointer to an immutable value, whose type belongs to the caller. It must precede any other use of the owner.
func (a *Attachments) Attach(pointer any) { *a = append(*a, pointer) }

func (a *Attachments) attached() []any { return *a }

// KeepOverrides adds to the owner's next overrides what its attachments must not lose. Those with such state have this method too.
func (a *Attachments) KeepOverrides(next map[string]string) {
	for _, v := range *a {
		if stateful, ok := v.(interface{ KeepOverrides(map[string]string) }); ok {
			stateful.KeepOverrides(next)
		}
	}
}

// Attached returns the *T that is attached to a *Topic or a *Group, or nil. It does not allocate.
func Attached[T any](to interface{ attached() []any }) *T {
	for _, v := range to.attached() {
		if found, ok := v.(*T); ok {
			return found
		}
	}
	return nil
}

// reservedTopicConfigs change which records a topic keeps or shows. A node cannot refuse every unknown name instead, because
// metadata from Kafka and from newer versions has harmless ones.
var reservedTopicConfigs = []string{
	"retention.consumed.groups", "queue.features", "queue.delay.used", "view.source", "remote.storage.enable", "mirror.name",
}

// NeedsExtension reports whether a stored topic override must not be ignored by a node whose Table lacks it.
func NeedsExtension(name, value string) bool {
	value = strings.TrimSpace(value)
	return slices.Contains(reservedTopicConfigs, name) && value != "" && !strings.EqualFold(value, "false")
}
