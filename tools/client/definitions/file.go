package definitions

import (
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"millrace/broker/base/config"
	"millrace/broker/base/naming"
	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
)

// maxFileBytes bounds a file.
const maxFileBytes = 32 << 20

// Sections are the parts of a file, in the order of an export.
var Sections = []string{"cluster", "topics", "queues", "groups", "schemas", "users", "roles", "acls", "quotas"}

// File is a file without mistakes that can be found without a cluster.
type File struct {
	name     string
	sections map[string]int // the line of each one that the file has
	lastLine int
	complete bool             // it ends with the key end
	omitted  map[itemKey]bool // never pruned; the empty name stands for a whole section

	cluster configs
	topics  map[string]topic
	queues  map[string]queue
	groups  map[string]configs
	schemas schemaSection
	users   map[string]user
	acls    map[admin.ACL]int // with their lines; the memberships of roles too
	quotas  map[string]quota  // by entityKey
}

// configs are plain values without units.
type configs struct {
	line   int
	values map[string]string
	lines  map[string]int
}

type topic struct {
	configs
	partitions, replicas int64 // 0 if not given
}

type queue struct {
	line                  int
	settings              map[string]string // by the name of a queues.Field
	topic, group, letters configs           // besides those of its queues.Layout
}

// Read parses the file at path.
func Read(path string) (*File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return Parse(path, f)
}

// Parse reads a file. Its mistakes are an error of the type Problems.
func Parse(name string, in io.Reader) (*File, error) {
	text, err := io.ReadAll(io.LimitReader(in, maxFileBytes+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxFileBytes {
		return nil, fmt.Errorf("%s has more than %d MiB", name, maxFileBytes>>20)
	}
	r := &reader{report{name: name}}
	root := r.document(text)
	if root == nil {
		return nil, r.err()
	}
	top := r.fields(root, slices.Concat([]string{"version"}, Sections, []string{"omitted", "end"})...)
	if n := top["version"]; n != nil && r.text(n) != "1" {
		r.fail(n.Line, "this build reads only version 1")
	}
	f := &File{name: name, sections: map[string]int{}, lastLine: len(slices.Collect(strings.Lines(string(text)))), acls: map[admin.ACL]int{}}
	f.complete = r.isTrue(top["end"]) && root.Content[len(root.Content)-1] == top["end"]
	for _, section := range Sections {
		if n := top[section]; n != nil {
			f.sections[section] = n.Line
			if isNull(n) {
				r.fail(n.Line, "the section %s is empty; remove it, or write {} or [] if there should be none", section)
			}
		}
	}
	f.cluster = r.configs(top["cluster"], admin.Scope{}, f.sections["cluster"], nil)
	f.topics, f.groups = r.topics(top["topics"]), map[string]configs{}
	for key, n := range r.entries(top["groups"]) {
		f.groups[key.Value] = r.configs(n, admin.Scope{Group: key.Value}, key.Line, nil)
	}
	f.queues = r.queues(top["queues"], f)
	f.schemas, f.users, f.quotas = r.schemas(top["schemas"]), r.users(top["users"]), r.quotas(top["quotas"])
	f.omitted = r.omitted(top["omitted"])
	r.roles(top["roles"], f.acls)
	r.acls(top["acls"], f.acls)
	if err := r.err(); err != nil {
		return nil, err
	}
	return f, nil
}

func (f *File) has(sections ...string) bool {
	return slices.ContainsFunc(sections, func(s string) bool { return f.sections[s] != 0 })
}

func (r *reader) omitted(n *yaml.Node) map[itemKey]bool {
	all := map[itemKey]bool{}
	for section, names := range r.fields(n, sorted(itemNouns)...) {
		all[itemKey{section, ""}] = names.Kind == yaml.ScalarNode && names.Value == "all"
		for _, name := range r.items(names) {
			all[itemKey{section, r.text(name)}] = true
		}
	}
	return all
}

func (f *File) omits(section, name string) bool {
	return f.omitted[itemKey{section, name}] || f.omitted[itemKey{section, ""}]
}

// stateConfigs hold the state of the cluster's own work. They are neither exported nor changed.
var stateConfigs = []string{
	config.CopiedByConfig, "mirror.promoting", config.ReadOnlyBy, "queue.delay.used",
	"leader.replication.throttled.replicas", "follower.replication.throttled.replicas",
	config.BalanceRequested, config.DrainingBrokers, config.MaintenanceBrokers,
}

// configs refuses the keys of reserved.
func (r *reader) configs(n *yaml.Node, scope admin.Scope, line int, reserved map[string]string) configs {
	c := configs{line, map[string]string{}, map[string]int{}}
	for key, value := range r.entries(n) {
		name, o := key.Value, scope.Option(key.Value)
		_, isReserved := reserved[name]
		switch {
		case o == nil:
			r.fail(key.Line, "%s has no config %.80q; see docs/configuration.md", strings.Replace(scope.String(), "all brokers", "the cluster", 1), name)
		case o.Sensitive():
			r.fail(key.Line, "%s is a secret, which does not belong in this file; use `millrace config set`", name)
		case slices.Contains(stateConfigs, name):
			r.fail(key.Line, "%s is managed by the cluster", name)
		case isReserved:
			r.fail(key.Line, "%s follows from the queue's settings; to choose it, define the queue under topics and groups", name)
		default:
			plain, err := o.WithoutUnit(r.text(value))
			if err == nil {
				_, err = o.Parse(plain)
			}
			c.values[name], c.lines[name] = plain, key.Line
			if err != nil {
				r.fail(key.Line, "%v", err)
			}
		}
	}
	return c
}

func (r *reader) checkTopicName(key *yaml.Node) {
	if err := naming.ValidateTopicName(key.Value); err != nil {
		r.fail(key.Line, "%v", err)
	} else if !naming.IsUserTopic(key.Value) {
		r.fail(key.Line, "topic %s belongs to the brokers", key.Value)
	}
}

func (r *reader) topics(section *yaml.Node) map[string]topic {
	all, folded := map[string]topic{}, map[string]string{}
	for key, n := range r.entries(section) {
		r.checkTopicName(key)
		if other := folded[strings.ReplaceAll(key.Value, ".", "_")]; other != "" {
			r.fail(key.Line, "topic %s collides with %s, because . and _ count as the same", key.Value, other)
		}
		folded[strings.ReplaceAll(key.Value, ".", "_")] = key.Value
		f := r.fields(n, "partitions", "replicas", "configs")
		t := topic{r.configs(f["configs"], admin.Scope{Topic: key.Value}, key.Line, nil), r.count(f["partitions"], math.MaxInt32), r.count(f["replicas"], math.MaxInt16)}
		if t.values[config.ViewSource] != "" && t.partitions+t.replicas > 0 {
			r.fail(key.Line, "a view has the partitions and replicas of its source; leave them out")
		}
		all[key.Value] = t
	}
	return all
}

// queueKeys has the keys of the configs that every queue manages.
var queueKeys = queues.DefaultSettings().Layout("", "")

func (r *reader) queues(section *yaml.Node, file *File) map[string]queue {
	all, known := map[string]queue{}, []string{"configs", "group-configs", "dead-letter-configs"}
	for _, field := range queues.Fields {
		known = append(known, field.Name)
	}
	for key, n := range r.entries(section) {
		r.checkTopicName(key)
		name, f := key.Value, r.fields(n, known...)
		if line := max(file.topics[name].line, file.groups[name].line); line != 0 {
			r.fail(line, "%s is the queue in line %d; give its configs there", name, key.Line)
		}
		q := queue{key.Line, map[string]string{},
			r.configs(f["configs"], admin.Scope{Topic: name}, key.Line, queueKeys.Topic),
			r.configs(f["group-configs"], admin.Scope{Group: name}, key.Line, queueKeys.Group),
			r.configs(f["dead-letter-configs"], admin.Scope{Topic: name}, key.Line, queueKeys.Letters)}
		for _, field := range queues.Fields {
			if value := f[field.Name]; value != nil {
				q.settings[field.Name] = r.text(value)
				if err := field.Set(new(queues.Settings), value.Value); err != nil {
					r.fail(value.Line, "invalid %s: %v", field.Name, err)
				}
			}
		}
		all[name] = q
	}
	return all
}

// over returns s with the settings that the file gives.
func (q queue) over(s queues.Settings) queues.Settings {
	for name, text := range q.settings {
		_ = queues.FieldNamed(name).Set(&s, text) // Parse has checked it
	}
	return s
}

func sorted[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// Keep drops all but the given sections.
func (f *File) Keep(sections []string) {
	maps.DeleteFunc(f.sections, func(name string, _ int) bool { return !slices.Contains(sections, name) })
	for section, drop := range map[string]func(){
		"cluster": func() { f.cluster = configs{} }, "topics": func() { f.topics = nil }, "queues": func() { f.queues = nil },
		"groups": func() { f.groups = nil }, "users": func() { f.users = nil },
	} {
		if !f.has(section) {
			drop()
		}
	}
	maps.DeleteFunc(f.acls, func(a admin.ACL, _ int) bool { return !f.has(sectionOf(a)) })
}
