package config

import (
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"millrace/net/textfile"
)

// dottedName matches what has the form of a config's name. Passwords, tokens and the lines of a PEM text rarely do.
var dottedName = regexp.MustCompile(`^[a-z][a-z0-9_-]*(\.[\w-]+)+$`)

// ParseNodeProperties is ReadProperties for a node's own file, whose keys and most of whose values may appear in
// messages. A missing backslash turns a part of a secret into a key, so a line that does not seem to set a config is left
// out and reported only by its number. An extra backslash makes a secret a part of another value, which is an error.
func (t *Table) ParseNodeProperties(r io.Reader) (map[string]string, []Warning, error) {
	content, err := io.ReadAll(r)
	if err != nil {
		return nil, nil, err
	}
	text, err := textfile.Decode(string(content))
	if err != nil {
		return nil, nil, err
	}
	props := map[string]string{}
	var stray []string
	err = scanProperties(strings.NewReader(text), func(line int, key, value string) error {
		if err := checkCharacters(key, value); err != nil {
			return err
		}
		switch {
		case t.isConfigLine(key, value):
			props[key] = value
			return t.checkHoldsNoSecret(key, value)
		case t.CheckSecurityName(key) != nil:
			return Refusal("unknown security config; write it as KEY=VALUE, or remove it")
		}
		stray = append(stray, strconv.Itoa(line))
		return nil
	})
	if err != nil || len(stray) == 0 {
		return props, nil, err
	}
	return props, []Warning{warn("ignoring lines of the properties file that set no config; "+
		"to continue a value, end the line before with a backslash and nothing after it", "lines", strings.Join(stray, ","))}, nil
}

// isConfigLine reports whether a key is the name of a config, or seems to be meant as one.
func (t *Table) isConfigLine(key, value string) bool {
	if o := t.BrokerOption(key); o != nil {
		return !o.Unused || dottedName.MatchString(key) // anything may follow the prefix of a plugin
	}
	return dottedName.MatchString(key) && value != "" || t.TopicOption(key) != nil || nearestName(key, t.Broker.Options) != ""
}

var secretVariable = regexp.MustCompile(`\b(KAFKA_[A-Z0-9_]*(PASSWORDS?|JAAS_CONFIG|_KEY|CREDENTIALS))\s*[=:]`)

// checkHoldsNoSecret refuses a value that may be shown, if the line of a secret config has become a part of it.
func (t *Table) checkHoldsNoSecret(key, value string) error {
	if o := t.BrokerOption(key); o == nil || o.Sensitive() {
		return nil
	}
	if m := secretVariable.FindStringSubmatch(value); m != nil {
		return fmt.Errorf("the value of %s includes the variable %s; give each variable its own line", key, m[1])
	}
	value = strings.Join(strings.Fields(value), "")
	for _, o := range t.Broker.Options {
		if o.Sensitive() && strings.Contains(value, o.Name+"=") {
			return fmt.Errorf("the value of %s includes the config %s; give each config its own line, without a backslash between them", key, o.Name)
		}
	}
	return nil
}
