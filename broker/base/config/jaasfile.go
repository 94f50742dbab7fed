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
	var tokens []string
	for rest := text; rest != ""; {
		line := func() int { return 1 + strings.Count(text[:len(text)-len(rest)], "\n") }
		m := jaasFileToken.FindStringSubmatch(rest)
		if m == nil {
			return nil, fmt.Errorf("line %d: a quote is not closed, or a value with a slash is not quoted", line())
		}
		if err := checkJAASToken(m[1]); err != nil {
			return nil, fmt.Errorf("line %d: %w", line(), err)
		}
		rest = rest[len(m[0]):]
		if m[1] != "" {
			tokens = append(tokens, m[1])
		}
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
		m := LoginModule{Class: unquoteJAAS(tokens[0]), Options: map[string]string{}}
		for o := range slices.Chunk(tokens[2:end], 3) {
			if len(o) < 3 || o[0] == "=" || o[1] != "=" || o[2] == "=" {
				return nil, errors.New(`each option must be KEY="VALUE"`)
			}
			m.Options[unquoteJAAS(o[0])] = unquoteJAAS(o[2])
		}
		modules, tokens = append(modules, m), tokens[end+1:]
	}
	return modules, nil
}
