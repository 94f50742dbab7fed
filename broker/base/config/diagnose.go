package config

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Diagnosis is what can be said about properties that Load may refuse.
type Diagnosis struct {
	// Broker is the configuration without the invalid keys, to check further but never to run. It is nil if a problem
	// concerns a config on which most others depend.
	Broker   *Broker
	Warnings []Warning
	Problems []error // the first is the error of Load
	dropped  []string
}

// Diagnose finds as many problems as it can. It runs the steps of Load, and repeats them without each key that they
// refuse.
func (t *Table) Diagnose(props map[string]string) (d Diagnosis) {
	props = maps.Clone(props)
	for {
		b, warnings, err := t.parse(props)
		if err == nil {
			more, problems := b.checkTogether()
			d.Broker, d.Warnings = b, append(warnings, more...)
			d.Problems = append(d.Problems, slices.DeleteFunc(problems, d.Explains)...)
			return d
		}
		if !d.Explains(err) {
			d.Problems = append(d.Problems, err)
		}
		key := refusedKey(err, props)
		if key == "" || isStructural(key) {
			_, d.Warnings = t.knownProperties(props)
			return d
		}
		delete(props, key)
		d.dropped = append(d.dropped, key)
	}
}

// Explains reports whether err may be only a consequence of a key that Diagnose has left out.
func (d *Diagnosis) Explains(err error) bool {
	return slices.ContainsFunc(keyLike.FindAllString(err.Error(), -1), func(named string) bool {
		return slices.ContainsFunc(d.dropped, func(key string) bool {
			return key == named || strings.HasPrefix(key, listenerPrefix) && strings.HasSuffix(key, "."+named) ||
				strings.HasPrefix(named, listenerPrefix) && strings.HasSuffix(named, "."+key)
		})
	})
}

var (
	keyLike = regexp.MustCompile(`[\w-]+(\.[\w-]+)+`)
	// isStructural matches the keys without which the others would be reported falsely.
	isStructural = regexp.MustCompile(
		`^(listeners|advertised\.listeners|listener\.security\.protocol\.map|inter\.broker\.listener\.name|process\.roles|controller\.(listener\.names|quorum\.(voters|bootstrap\.servers))|(node|broker)\.id|log\.dirs?)$`).MatchString
)

// refusedKey returns the first key of props that err names, or "".
func refusedKey(err error, props map[string]string) string {
	named := keyLike.FindAllString(err.Error(), -1)
	if invalid, ok := errors.AsType[*InvalidError](err); ok {
		named = slices.Insert(named, 0, invalid.Name)
	}
	for _, key := range named {
		if _, ok := props[key]; ok {
			return key
		}
	}
	return ""
}
