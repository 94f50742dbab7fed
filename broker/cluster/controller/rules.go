package controller

import (
	"cmp"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/meta"
)

// Rules are what features add to the controller's own validation. Each feature appends to the lists before New, and the first
// refusal wins. The controller calls one rule at a time, on the goroutine of the admin request. A rule must not block.
type Rules struct {
	// A topic's overrides pass these four lists in order. For a request that happens before the lock is taken, and again under
	// the lock if the metadata has changed meanwhile.
	Complete []Rule // may add to Next, and must then replace the map if the topic is New
	Permit   []Rule // the overrides are not parsed yet
	Validate []Rule // the overrides are valid, but an altered topic may not exist
	Confirm  []Rule // the controller's own checks of the overrides have passed
	// Group is like Permit, for the overrides of a group.
	Group []Rule
	// Broker is like Confirm, for dynamic broker configs.
	Broker []BrokerRule

	// These run under the lock. Grow and Delete apply to clients' requests only.
	Review []func(*meta.Image) Review
	Grow   []GrowthRule
	Delete []DeletionRule

	NotInternal []string // topic configs that an internal topic cannot have
	ViewOnly    []string // topic configs that only a view can have
	Compiled    []CompiledConfig
	Topics      []OwnedTopic
}

// A rule refuses a change with an error of Refuse. Any other error becomes INVALID_CONFIG.
type (
	// Rule checks the overrides of a topic or a group.
	Rule func(*ConfigChange) error
	// BrokerRule also gets the configuration that would result.
	BrokerRule func(c *ConfigChange, next *config.Broker) error
	// GrowthRule checks a request for more partitions.
	GrowthRule func(*meta.Image, *meta.Topic, *kmsg.CreatePartitionsRequest) error
	// DeletionRule checks a request to delete a topic.
	DeletionRule func(*meta.Image, *meta.Topic) error
)

// ConfigChange is a change of the overrides of one resource.
type ConfigChange struct {
	meta.Resource
	Image     *meta.Image
	Was, Next map[string]string
	Cause     Cause
	New       bool // the topic is being created
	Replace   bool // the request removes the overrides that it does not repeat
}

// Cause says where the overrides of a change come from.
type Cause uint8

// Only Requested overrides are somebody's choice. The others have been accepted elsewhere, and are exempt from some rules.
const (
	Requested Cause = iota
	Copied          // from another cluster, which the resource follows
	Imported        // once, together with the topic's records
)

// A Review checks the changes of one commit against other resources and against each other.
type Review interface {
	Check(*ConfigChange) error
	// Accept notes that an existing resource gets its overrides. Nothing refuses the change afterwards.
	Accept(*ConfigChange)
}

// CompiledConfig is a topic or group config that takes much more memory than its text.
type CompiledConfig struct {
	Name  string
	Bytes func(value string) int
}

// OwnedTopic is a topic of one partition in which a feature keeps its state. It is replicated like the offsets of groups. Unless it
// is InUse, it is otherwise an ordinary topic.
type OwnedTopic struct {
	Name         string
	Owner        string // for messages
	InUse        func(*meta.Image) bool
	Requirements config.Requirements
	Overrides    func() map[string]string // with which it is auto-created
}

// owned returns nil unless a feature uses the topic.
func (rs *Rules) owned(im *meta.Image, topic string) *OwnedTopic {
	for i, t := range rs.Topics {
		if t.Name == topic && t.InUse(im) {
			return &rs.Topics[i]
		}
	}
	return nil
}

func (t *OwnedTopic) partitionsError() *apiError {
	return errorf(kerr.InvalidPartitions, "%s is the topic of %s, and must have one partition.", t.Name, t.Owner)
}

// Refuse returns the error with which a rule gives the client a code and a message.
func Refuse(code *kerr.Error, format string, args ...any) error {
	return errorf(code, format, args...).asError()
}

// InvalidConfig is Refuse with INVALID_CONFIG.
func InvalidConfig(format string, args ...any) error {
	return Refuse(kerr.InvalidConfig, format, args...)
}

// firstRefusal calls check for each rule until one refuses.
func firstRefusal[R any](rules []R, check func(R) error) *apiError {
	for _, rule := range rules {
		if err := check(rule); err != nil {
			code, _ := errors.AsType[*kerr.Error](err)
			return errorf(cmp.Or(code, kerr.InvalidConfig), "%v", err)
		}
	}
	return nil
}

func (c *ConfigChange) check(rules []Rule) *apiError {
	return firstRefusal(rules, func(rule Rule) error { return rule(c) })
}

func (rs *Rules) startReviews(im *meta.Image) (reviews []Review) {
	for _, start := range rs.Review {
		reviews = append(reviews, start(im))
	}
	return reviews
}

func (c *ConfigChange) review(reviews []Review) *apiError {
	return firstRefusal(reviews, func(r Review) error { return r.Check(c) })
}
