package config

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const jaasKey = "sasl.jaas.config"

var (
	loginModules = []string{
		kafkaSecurity + "plain.PlainLoginModule", kafkaSecurity + "scram.ScramLoginModule", kafkaSecurity + "oauthbearer.OAuthBearerLoginModule",
		KerberosModule,
	}
	controlFlags = []string{"required", "requisite", "sufficient", "optional"}

	// jaasToken matches white space or a comment, or else captures a quoted string, a word, "=" or ";".
	jaasToken   = regexp.MustCompile(`^(?:\s+|//.*|/\*(?s:.*?)\*/|("(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|[^\s"'=;/]+|[=;]))`)
	jaasEscape  = regexp.MustCompile(`\\([0-3][0-7]{2}|[0-7]{1,2}|.)`)
	jaasEscapes = map[byte]string{'a': "\a", 'b': "\b", 'f': "\f", 'n': "\n", 'r': "\r", 't': "\t", 'v': "\v"}
)

// ParseJAAS returns the options of "MODULE FLAG KEY=VALUE ... ;". An empty text has none. An error contains no part of
// text.
func ParseJAAS(text string) (map[string]string, error) {
	tokens, _, err := splitJAAS(text, jaasToken)
	switch {
	case err != nil:
		return nil, err
	case len(tokens) == 0:
		return nil, nil
	case !slices.Contains(loginModules, tokens[0]):
		return nil, errors.New("Millrace does not support Java plugins; the login module must be one of " + strings.Join(loginModules, ", "))
	case slices.Index(tokens, ";") != len(tokens)-1:
		return nil, errors.New("there must be one login module, which ends with a semicolon")
	case !slices.Contains(controlFlags, strings.ToLower(tokens[1])):
		return nil, errors.New("the login module must be followed by a flag such as required")
	}
	return parseJAASOptions(tokens[2 : len(tokens)-1])
}

// splitJAAS returns the tokens that a pattern captures in text, or an error and its position.
func splitJAAS(text string, token *regexp.Regexp) (tokens []string, at int, err error) {
	for at < len(text) {
		m := token.FindStringSubmatch(text[at:])
		if m == nil {
			return nil, at, errors.New("a quote is not closed, or a value with a slash is not quoted")
		}
		if err := checkJAASToken(m[1]); err != nil {
			return nil, at, err
		}
		at += len(m[0])
		if m[1] != "" {
			tokens = append(tokens, m[1])
		}
	}
	return tokens, at, nil
}

func parseJAASOptions(tokens []string) (map[string]string, error) {
	options := map[string]string{}
	for o := range slices.Chunk(tokens, 3) {
		if len(o) < 3 || o[0] == "=" || o[1] != "=" || o[2] == "=" {
			return nil, errors.New(`each option must be KEY="VALUE"`)
		}
		options[unquoteJAAS(o[0])] = unquoteJAAS(o[2])
	}
	return options, nil
}

func unquoteJAAS(token string) string {
	if token[0] != '"' && token[0] != '\'' {
		return token
	}
	return jaasEscape.ReplaceAllStringFunc(token[1:len(token)-1], func(escape string) string {
		if control, ok := jaasEscapes[escape[1]]; ok {
			return control
		}
		if octal, err := strconv.ParseUint(escape[1:], 8, 8); err == nil {
			return string(rune(octal))
		}
		return escape[1:]
	})
}

func jaasBound(o *Option, v any) error {
	if _, err := ParseJAAS(v.(string)); err != nil {
		return Refusal("Invalid value for configuration " + o.Name + ": " + err.Error())
	}
	return nil
}

// jaas returns the options of the listener's login module.
func (l ListenerConfigs) jaas() map[string]string {
	options, _ := ParseJAAS(l.String(jaasKey)) // checked by Load
	return options
}
