package config

import (
	"maps"
	"testing"
)

// A module of a file reaches the listener as a value of sasl.jaas.config, which must keep every option.
func FuzzParseJAASFile(f *testing.F) {
	f.Add(`KafkaServer { M required a="b\"\\\n" 'c d'=e; N optional; }; // end`)
	f.Add(`a { M required a= }; b {`)
	f.Fuzz(func(t *testing.T, text string) {
		sections, _ := ParseJAASFile(text)
		for _, modules := range sections {
			for _, m := range modules {
				m.Class = loginModules[0]
				if got, err := ParseJAAS(m.String()); err != nil || !maps.Equal(got, m.Options) {
					t.Errorf("%q became %q, %v", m.Options, got, err)
				}
			}
		}
	})
}
