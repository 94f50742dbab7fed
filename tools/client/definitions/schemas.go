package definitions

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/formats"
	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/registry"
)

// registryTimeout bounds a request with its retries. It outlasts a failover.
const registryTimeout = 30 * time.Second

// registrySettings are the settings of the registry and of a subject. The first value of each is its default.
var registrySettings = []registry.Setting{registry.Compatibility, registry.Mode}

// schemaSection is a registry, in a file or in a cluster. The subject "" has the registry's own settings.
type schemaSection map[string]*subject

type subject struct {
	line     int
	settings map[string]string // those that it has itself, by name
	versions []*version
	hasMore  bool // it has metadata, rules or settings that a file cannot hold
}

// version keeps neither its parsed form nor a text of the registry, because a tenant can make both very large.
type version struct {
	load      func() (schema.Definition, error)
	subject   string
	line      int
	number    int32 // in the registry; 0 until it is registered
	unchecked bool  // it need not be compatible with the earlier ones

	uses []*version // one for each reference
	// digest is equal if the registry takes two versions for one schema. parse sets it, and the sizes.
	digest             [sha256.Size]byte
	bytes, importBytes int
	hasMore            bool  // as in subject
	invalid            error // why a version of the registry cannot be parsed
}

func (r *reader) schemas(section *yaml.Node) schemaSection {
	read := func(n *yaml.Node, line int, list string) (*subject, *yaml.Node) {
		f, s := r.fields(n, "compatibility", "mode", list), &subject{line: line, settings: map[string]string{}}
		for _, setting := range registrySettings {
			if list == "subjects" && setting.Name == registry.Mode.Name {
				setting.Values = append(slices.Clip(setting.Values), "READONLY_OVERRIDE")
			}
			s.settings[setting.Name] = r.choice(f[setting.Name], setting.Values...)
		}
		return s, f[list]
	}
	if section == nil {
		return nil
	}
	global, subjects := read(section, section.Line, "subjects")
	all := schemaSection{"": global}
	for key, n := range r.entries(subjects) {
		s, versions := read(n, key.Line, "versions")
		for _, item := range r.items(versions) {
			s.versions = append(s.versions, r.version(item, key.Value))
		}
		all[key.Value] = s
		if len(s.versions) == 0 {
			r.fail(key.Line, "a subject needs versions")
		}
	}
	return all
}

func (r *reader) version(n *yaml.Node, subject string) *version {
	f := r.fields(n, "type", "references", "unchecked", "schema")
	v := &version{subject: subject, line: n.Line, unchecked: r.isTrue(f["unchecked"])}
	var d schema.Definition
	v.load = func() (schema.Definition, error) { return d, nil }
	d.Type, d.Text = schema.Type(r.choice(f["type"], string(schema.Avro), string(schema.Protobuf), string(schema.JSON))), r.text(f["schema"])
	if f["type"] == nil || f["schema"] == nil {
		r.fail(n.Line, "a version needs a type and a schema")
	}
	var texts []string
	for _, item := range r.items(f["references"]) {
		texts = append(texts, r.text(item))
	}
	var err error
	if d.References, err = registry.ParseReferences(texts); err != nil {
		r.fail(f["references"].Line, "%v", err)
	}
	return v
}

// definition returns the version with other numbers in its references.
func (v *version) definition(numberOf func(*version) int32) (schema.Definition, error) {
	d, err := v.load()
	if err = cmp.Or(v.invalid, err); err != nil {
		return d, err
	}
	d.References = slices.Clone(d.References)
	for i, used := range v.uses {
		d.References[i].Version = numberOf(used)
	}
	return d, nil
}

// sizeOf estimates the memory of a definition.
func sizeOf(d schema.Definition) int {
	const entryBytes = 256
	n := entryBytes + len(d.Text)
	for _, r := range d.References {
		n += entryBytes + len(r.Name) + len(r.Subject)
	}
	return n
}

// parse needs v.uses, each of which has been parsed.
func (v *version) parse() (schema.Schema, error) {
	// A reference of the file and one of the registry may have the same number, so each gets a number of its own.
	var seen []*version
	renumber := func(used *version) int32 {
		seen = append(seen, used)
		return int32(len(seen))
	}
	d, err := v.definition(renumber)
	if err != nil {
		return nil, err
	}
	v.bytes, v.importBytes = sizeOf(d), 0
	imports, err := formats.Resolve(d, func(r schema.Reference) (schema.Definition, error) {
		v.importBytes += seen[r.Version-1].bytes
		return seen[r.Version-1].definition(renumber)
	})
	if err != nil {
		return nil, err
	}
	parsed, err := formats.Parse(d, imports)
	if err != nil {
		return nil, err
	}
	identity := []byte(d.Language())
	for i, r := range d.References {
		identity = fmt.Appendf(identity, "%q%q%x", r.Name, r.Subject, v.uses[i].digest)
	}
	v.digest = sha256.Sum256(append(append(identity, '\n'), parsed.Text()...))
	return parsed, nil
}

func (v *version) same(other *version) bool { return v.digest == other.digest }

// priors returns those of the earlier versions with which a compatibility level compares a new one.
func priors(level string, earlier []*version) []*version {
	switch {
	case level == "NONE":
		return nil
	case strings.HasSuffix(level, "_TRANSITIVE"):
		return earlier
	}
	return earlier[max(len(earlier)-1, 0):]
}

// conflict returns why a compatibility level forbids v after the earlier versions, or "".
func (v *version) conflict(level string, earlier []*version) (string, error) {
	parse := sync.OnceValues(v.parse)
	for _, prior := range priors(level, earlier) {
		next, err := parse()
		old, oldErr := prior.parse()
		var reasons []schema.Incompatibility
		switch {
		case err != nil || oldErr != nil:
			return "", fmt.Errorf("compare with an earlier version: %w", cmp.Or(err, oldErr))
		case old.Type() != next.Type():
			return fmt.Sprintf("an earlier version has the type %s", old.Type()), nil
		case strings.HasPrefix(level, "FULL"):
			reasons = append(next.CanRead(old), old.CanRead(next)...)
		case strings.HasPrefix(level, "FORWARD"):
			reasons = old.CanRead(next)
		default:
			reasons = next.CanRead(old)
		}
		if len(reasons) > 0 {
			return fmt.Sprintf("at %s, %s", cmp.Or(reasons[0].Path, "/"), reasons[0].Description), nil
		}
	}
	return "", nil
}

// concernsOneSubject reports whether an error means that a schema is invalid, or that its owner has just deleted it.
func concernsOneSubject(err error) bool {
	_, invalid := errors.AsType[*schema.SyntaxError](err)
	return invalid || registry.Refused(err, schemas.SubjectNotFound, schemas.VersionNotFound, schemas.InvalidSubject, schemas.InvalidVersion)
}

// storedSchemas reads the subjects of a cluster on demand.
type storedSchemas struct {
	*state
	registry registry.Client
	subjects schemaSection
	versions map[registry.Place]*version

	recent      map[registry.Place]schemas.Version // the results of fetch
	recentBytes int
}

const maxRecentBytes = 8 << 20

func (s *storedSchemas) fetch(at registry.Place) (schemas.Version, error) {
	if v, ok := s.recent[at]; ok {
		return v, nil
	}
	v, err := s.registry.Version(s.ctx, at.Subject, at.Version)
	if err != nil {
		return v, fmt.Errorf("read subject %s: %w", at.Subject, err)
	}
	if s.recent == nil || s.recentBytes > maxRecentBytes {
		s.recent, s.recentBytes = map[registry.Place]schemas.Version{}, 0
	}
	s.recent[at] = v
	s.recentBytes += sizeOf(v.Definition) + len(v.Metadata) + len(v.RuleSet)
	return v, nil
}

// openSchemas returns nil if the cluster has no registry.
func (s *state) openSchemas() (*storedSchemas, error) {
	bounded := func(ctx context.Context, q schemas.Request) (schemas.Response, error) {
		ctx, cancel := context.WithTimeout(ctx, registryTimeout)
		defer cancel()
		return registry.OverKafka(s.client)(ctx, q)
	}
	r := &storedSchemas{s, registry.Client{Transport: bounded}, schemaSection{}, map[registry.Place]*version{}, nil, 0}
	if err := r.registry.Call(s.ctx, http.MethodGet, "/subjects?limit=1", nil, new(any)); registry.Refused(err, schemas.Disabled) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("list subjects: %w", err)
	}
	return r, nil
}

func (s *storedSchemas) subject(name string) (*subject, error) {
	if known := s.subjects[name]; known != nil {
		return known, nil
	}
	found := &subject{settings: map[string]string{}}
	for _, setting := range registrySettings {
		value, err := s.registry.Get(s.ctx, setting, name)
		if err != nil {
			return nil, fmt.Errorf("read the %s of %s: %w", setting.Noun, cmp.Or(name, "the registry"), err)
		}
		found.settings["effective "+setting.Name], found.hasMore = value.Text, found.hasMore || value.HasOthers
		if !value.Inherited && (name != "" || value.Text != setting.Values[0]) {
			found.settings[setting.Name] = value.Text
		}
	}
	var numbers []int32
	if name != "" {
		var err error
		if numbers, err = s.registry.Versions(s.ctx, name, false); err != nil && !registry.Refused(err, schemas.SubjectNotFound) {
			return nil, fmt.Errorf("read subject %s: %w", name, err)
		}
	}
	for _, number := range numbers {
		v, err := s.version(name, number)
		if err != nil {
			return nil, err
		}
		found.hasMore = found.hasMore || v.hasMore
		if v.invalid != nil || !slices.ContainsFunc(found.versions, v.same) { // versions may differ only in their metadata
			found.versions = append(found.versions, v)
		}
	}
	s.subjects[name] = found
	return found, nil
}

// version returns a version that is either parsed or invalid.
func (s *storedSchemas) version(subject string, number int32) (*version, error) {
	at := registry.Place{Subject: subject, Version: number}
	if v := s.versions[at]; v != nil {
		return v, nil
	}
	found, err := s.fetch(at)
	id, references := found.ID, found.References
	v := &version{subject: subject, number: cmp.Or(found.Version, number), hasMore: len(found.Metadata)+len(found.RuleSet) > 0}
	v.load = func() (schema.Definition, error) {
		again, err := s.fetch(registry.Place{Subject: subject, Version: v.number})
		if err == nil && (again.ID != id || len(again.References) != len(v.uses)) {
			err = &schema.SyntaxError{Message: "it has just been replaced"}
		}
		return again.Definition, err
	}
	s.versions[at], v.invalid = v, &schema.SyntaxError{Message: "it refers to itself"} // until its references have been read
	for i := 0; i < len(references) && err == nil; i++ {
		var used *version
		used, err = s.version(references[i].Subject, references[i].Version)
		v.uses = append(v.uses, used)
	}
	if v.invalid = err; v.invalid == nil {
		_, v.invalid = v.parse()
	}
	if v.invalid != nil && !concernsOneSubject(v.invalid) {
		delete(s.versions, at)
		return nil, v.invalid
	}
	return v, nil
}

// readAll reads every subject. The registry lists only those whose topics the caller may describe, whether or not the topics
// exist. So it first tries a name for each pattern of the ACLs, and one that only a wildcard matches.
func (s *storedSchemas) readAll() error {
	acls, err := s.manage.ACLs(s.ctx, nil)
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return err
	}
	probes := []string{rand.Text()}
	for _, a := range acls {
		if r := a.Resource; r.Type == kmsg.ACLResourceTypeTopic && r.Pattern == kmsg.ACLResourcePatternTypePrefixed {
			probes = append(probes, r.Name+probes[0])
		} else if r.Type == kmsg.ACLResourceTypeTopic && r.Name != "*" {
			probes = append(probes, r.Name)
		}
	}
	described, err := s.metadata(slices.Compact(slices.Sorted(slices.Values(probes))))
	if slices.ContainsFunc(described, func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == kerr.TopicAuthorizationFailed.Code }) {
		err = kerr.TopicAuthorizationFailed
	}
	var names []string
	if err == nil {
		names, err = s.registry.Subjects(s.ctx, false)
	}
	if err != nil {
		return fmt.Errorf("list all subjects, which needs describe on all topics: %w", err)
	}
	for _, name := range append(names, "") {
		if _, err := s.subject(name); err != nil {
			return err
		}
	}
	return nil
}
