package config

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

var (
	// jaasFileToken is jaasToken with braces as tokens.
	jaasFileToken = regexp.MustCompile(`^(?:\s+|/\*(?s:.*?)\*/|//.*|("(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|[^\s"'=;/{}]+|[=;{}]))`)
	jaasQuoter    = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)
)

// LoginModule is one entry of a section of a JAAS file.
type LoginModule struct {
	Class   string
	Options map[string]string
}

// String returns the module as a value of sasl.jaas.config, with its passwords.
func (m LoginModule) String() string {
	text := m.Class + " required"
	for _, key := range slices.Sorted(maps.Keys(m.Options)) {
		text += ` "` + jaasQuoter.Replace(key) + `"="` + jaasQuoter.Replace(m.Options[key]) + `"`
	}
	return text + ";"
}

// ParseJAASFile returns the sections of a JAAS file, each of which is "NAME { MODULE FLAG KEY=VALUE ... ; ... };". An
// error contains no part of text.
func ParseJAASFile(text string) (map[string][]LoginModule, error) {
	tokens, at, err := splitJAAS(text, jaasFileToken)
	if err != nil {
		return nil, fmt.Errorf("line %d: %w", 1+strings.Count(text[:at], "\n"), err)
	}
	sections := map[string][]LoginModule{}
	for len(tokens) > 0 {
		number, name, end := len(sections)+1, unquoteJAAS(tokens[0]), slices.Index(tokens, "}")
		if end < 2 || tokens[1] != "{" || end+1 == len(tokens) || tokens[end+1] != ";" {
			return nil, fmt.Errorf("section %d must be NAME { ... };", number)
		}
		if _, repeated := sections[name]; repeated {
			return nil, fmt.Errorf("section %d repeats the name of an earlier one", number)
		}
		modules, err := parseLoginModules(tokens[2:end])
		if err != nil {
			return nil, fmt.Errorf("section %d: %w", number, err)
		}
		sections[name], tokens = modules, tokens[end+2:]
	}
	return sections, nil
}

func parseLoginModules(tokens []string) (modules []LoginModule, err error) {
	for len(tokens) > 0 {
		end := slices.Index(tokens, ";")
		if end < 2 || !slices.Contains(controlFlags, strings.ToLower(tokens[1])) {
			return nil, errors.New("a login module must be followed by a flag such as required, and end with a semicolon")
		}
		options, err := parseJAASOptions(tokens[2:end])
		if err != nil {
			return nil, err
		}
		modules, tokens = append(modules, LoginModule{unquoteJAAS(tokens[0]), options}), tokens[end+1:]
	}
	return modules, nil
}
