package controller

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

// alteration is one resource of an AlterConfigs or IncrementalAlterConfigs request, together with its result.
type alteration struct {
	resource meta.Resource
	ops      []configOp
	replace  bool // AlterConfigs: remove the overrides that ops does not name
	recreate bool // the topic is replaced with a view
	cause    Cause
	err      *apiError

	// The result of validate.
	next    map[string]string
	growth  int // of the size of the overrides
	invalid *apiError
}

type configOp struct {
	key   string
	op    kmsg.IncrementalAlterConfigOp
	value *string
}

// alter validates and commits alterations, and sets the result of each.
func (c *Controller) alter(client server.Client, alterations []*alteration, validateOnly bool) {
	for _, a := range alterations {
		if id, err := strconv.Atoi(a.resource.Name); err == nil && a.resource.Type == meta.BrokerResource {
			a.resource.Name = strconv.Itoa(id) // "+1" and "01" are the same broker
		}
	}
	mentions := countBy(alterations, func(a *alteration) meta.Resource { return a.resource })
	for _, a := range alterations {
		if mentions[a.resource] > 1 {
			a.err = errorf(kerr.InvalidRequest, "Each resource must appear at most once.")
		} else {
			a.err = a.checkForm()
		}
	}
	valid := slices.DeleteFunc(slices.Clone(alterations), func(a *alteration) bool { return a.err != nil })
	failed := c.inTurnWithClaim(client.Context(), client.User(), func(cl *claim) *apiError {
		prepared, room := c.store.Image(), maxConfigBytesPerRequest
		for _, a := range valid {
			room -= a.size(c.rules, prepared, room)
			if room < 0 {
				return c.tooManyConfigs(cl.user)
			}
		}
		for _, a := range valid {
			a.validate(c.rules, prepared)
		}
		return commitError(c.decide("alter configs", func(d *draft) error {
			changes := c.alterationChanges(cl, valid, prepared, d.im)
			if validateOnly || len(changes) == 0 {
				return nil
			}
			d.add(changes...)
			return d.completeConfigs()
		}))
	})
	for _, a := range alterations {
		a.err = cmp.Or(a.err, failed)
	}
}

// validate does the part of the validation that parses configs, which needs no lock.
func (a *alteration) validate(rs *Rules, im *meta.Image) {
	a.next, a.invalid = a.apply(rs, im)
	if a.invalid == nil {
		a.invalid = checkLengths(a.resource.Name, a.next)
	}
	a.growth = rs.configSize(a.resource.Name, a.next) - rs.configSize(a.resource.Name, im.Overrides(a.resource))
}

func (a *alteration) change(im *meta.Image, next map[string]string) *ConfigChange {
	return &ConfigChange{Resource: a.resource, Image: im, Was: im.Overrides(a.resource), Next: next, Cause: a.cause, Replace: a.replace}
}

// alterationChanges completes the validation of alterations that were validated against prepared, and returns the records
// of the valid ones.
func (c *Controller) alterationChanges(cl *claim, alterations []*alteration, prepared, im *meta.Image) (changes []meta.Change) {
	views := viewPlan{im: im, claim: cl}
	reviews := c.rules.startReviews(im)
	for _, a := range alterations {
		if !validatesAlike(prepared, im, a.resource) {
			a.validate(c.rules, im)
		}
		change := a.change(im, a.next)
		a.err = a.invalid
		if a.err == nil && a.resource.Type == meta.TopicResource {
			a.err = a.completeView(c.rules, &views, im.Topic(a.resource.Name), a.next)
		}
		if a.err == nil {
			a.err = a.checkDeadLetters(im)
		}
		if a.err == nil {
			a.err = c.checkGoals(im, a.resource, a.next)
		}
		if a.err == nil {
			a.err = change.review(reviews)
		}
		if a.err == nil {
			a.err = cl.takeConfigs(a.resource, a.growth)
		}
		if a.err == nil {
			for _, r := range reviews {
				r.Accept(change)
			}
			changes = append(changes, a.records(im, a.next)...)
			changes = append(changes, a.confirmDefault(im)...)
		}
	}
	return changes
}

func (a *alteration) checkForm() *apiError {
	keys := make(map[string]bool)
	var nulls []string
	for _, op := range a.ops {
		if keys[op.key] {
			return errorf(kerr.InvalidRequest, "Error due to duplicate config keys")
		}
		keys[op.key] = true
		if op.value == nil && op.op != kmsg.IncrementalAlterConfigOpDelete {
			nulls = append(nulls, op.key)
		}
	}
	if len(nulls) > 0 {
		return errorf(kerr.InvalidRequest, "Null value not supported for : %s", strings.Join(nulls, ", "))
	}
	for _, op := range a.ops {
		if op.op < kmsg.IncrementalAlterConfigOpSet || op.op > kmsg.IncrementalAlterConfigOpSubtract {
			return errorf(kerr.InvalidRequest, "Unknown operations type %d", int8(op.op))
		}
		if op.op == kmsg.IncrementalAlterConfigOpDelete {
			continue
		}
		if r := checkLength(op.key, *op.value); r != nil {
			return r
		}
	}
	return nil
}

// apply returns the validated overrides of the resource after the alteration.
func (a *alteration) apply(rs *Rules, im *meta.Image) (map[string]string, *apiError) {
	switch a.resource.Type {
	case meta.TopicResource:
		return a.applyTopic(rs, im)
	case meta.BrokerResource:
		return a.applyBroker(rs, im)
	case meta.GroupResource:
		return a.applyGroup(rs, im)
	case meta.ClientMetricsResource:
		return a.applyClientMetrics(im)
	}
	return nil, errorf(kerr.InvalidRequest, "Unknown resource type %d", int8(a.resource.Type))
}

// listLookup reports whether a config is a list, and returns its value without an override. Only lists allow APPEND and SUBTRACT.
type listLookup func(key string) (defaultValue string, isList bool)

// merge returns the overrides after the alteration, without validating them. notList returns the error for an APPEND or
// SUBTRACT on a config that is not a list.
func (a *alteration) merge(current map[string]string, list listLookup, notList func(op configOp) *apiError) (map[string]string, *apiError) {
	next := make(map[string]string)
	if !a.replace {
		maps.Copy(next, current)
	}
	for _, op := range a.ops {
		switch op.op {
		case kmsg.IncrementalAlterConfigOpSet:
			next[op.key] = *op.value
		case kmsg.IncrementalAlterConfigOpDelete:
			delete(next, op.key)
		default:
			text, isList := list(op.key)
			if !isList {
				return nil, notList(op)
			}
			if set, ok := current[op.key]; ok {
				text = set
			}
			next[op.key] = alterList(text, op)
		}
	}
	return next, nil
}

func alterList(text string, op configOp) string {
	parts := slices.DeleteFunc(strings.Split(text, ","), func(s string) bool { return s == "" })
	values, count := strings.Split(*op.value, ","), make(map[string]int)
	if op.op == kmsg.IncrementalAlterConfigOpSubtract {
		for _, v := range values {
			count[v]++
		}
		return strings.Join(slices.DeleteFunc(parts, func(v string) bool { count[v]--; return count[v] >= 0 }), ",")
	}
	for _, v := range parts {
		count[v]++
	}
	for _, v := range values {
		if count[v] == 0 {
			parts = append(parts, v)
		}
		count[v]++
	}
	return strings.Join(parts, ",")
}

func notListError(op configOp) *apiError {
	return errorf(kerr.InvalidConfig, "Can't %s to key %s because its type is not LIST.", op.op, op.key)
}

// checkLengths rejects strings longer than 32,767 bytes, which Kafka's clients and brokers cannot read.
func checkLengths(resource string, overrides map[string]string) *apiError {
	if len(resource) > math.MaxInt16 {
		return errorf(kerr.InvalidRequest, "The resource name has %d bytes; at most %d are allowed.", len(resource), math.MaxInt16)
	}
	for key, value := range overrides {
		if r := checkLength(key, value); r != nil {
			return r
		}
	}
	return nil
}

func checkLength(key, value string) *apiError {
	if n := max(len(key), len(value)); n > math.MaxInt16 {
		return errorf(kerr.InvalidConfig, "Config %.100s has %d bytes; at most %d are allowed.", key, n, math.MaxInt16)
	}
	return nil
}

// records returns the records that turn the current overrides into next.
func (a *alteration) records(im *meta.Image, next map[string]string) []meta.Change {
	if a.recreate {
		return recreateAsView(im.Topic(a.resource.Name), next)
	}
	return configChanges(a.resource, im.Overrides(a.resource), next)
}

func configChanges(r meta.Resource, current, next map[string]string) (changes []meta.Change) {
	for _, key := range slices.Sorted(maps.Keys(next)) {
		if was, ok := current[key]; !ok || was != next[key] {
			changes = append(changes, &meta.ConfigRecord{Resource: r, Key: key, Value: new(next[key])})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(current)) {
		if _, kept := next[key]; !kept {
			changes = append(changes, &meta.ConfigRecord{Resource: r, Key: key})
		}
	}
	return changes
}
