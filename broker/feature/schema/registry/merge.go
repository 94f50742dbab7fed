package registry

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"millrace/broker/feature/schema/registry/catalog"
	"millrace/broker/feature/schema/schemas"
)

// isGiven reports whether a request has metadata or rules. An empty object counts, so that a new version can drop them.
func isGiven(value json.RawMessage) bool { return bytes.HasPrefix(value, []byte("{")) }

// mergeWith returns the metadata and the rules of a new version, as Confluent's registry makes them. An import keeps its own.
func (x *candidate) mergeWith(config catalog.Settings) catalog.Content {
	if x.mode == importMode {
		return x.Content
	}
	var previous catalog.Content
	if live := filter(x.versions, isLive); len(live) > 0 {
		previous = live[len(live)-1].Content
	}
	merged := func(name string, own, inherited json.RawMessage) json.RawMessage {
		if !isGiven(own) {
			own = inherited
		}
		return merge(config["default"+name], own, config["override"+name])
	}
	return catalog.Content{
		Metadata: merged("Metadata", x.wanted.Metadata, previous.Metadata),
		RuleSet:  merged("RuleSet", x.wanted.RuleSet, previous.RuleSet),
	}.Tidy()
}

// merge combines the members of objects. A later property, tag or rule replaces an earlier one with its name.
func merge(objects ...json.RawMessage) json.RawMessage {
	all := map[string]any{}
	for _, text := range objects {
		var members map[string]any
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		_ = d.Decode(&members) // one that is absent has no members
		for name, next := range members {
			all[name] = mergeMember(all[name], next)
		}
	}
	text, _ := schemas.Marshal(all) // it has come from JSON
	return text
}

func mergeMember(old, next any) any {
	switch next := next.(type) {
	case nil:
		return old
	case map[string]any:
		if old, ok := old.(map[string]any); ok {
			maps.Copy(old, next)
			return old
		}
	case []any:
		replaced := map[string]bool{}
		for _, item := range next {
			replaced[nameOf(item)] = true
		}
		if old, ok := old.([]any); ok {
			return append(slices.DeleteFunc(old, func(item any) bool { return replaced[nameOf(item)] }), next...)
		}
	}
	return next
}

// nameOf returns the name of a rule, or the text of another item.
func nameOf(item any) string {
	if rule, ok := item.(map[string]any); ok {
		item = rule["name"]
	}
	return fmt.Sprint(item)
}
