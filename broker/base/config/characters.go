package config

import (
	"errors"
	"fmt"
	"strings"

	"millrace/net/textfile"
)

// checkCharacters refuses a property that would not mean what it seems to. With any foreign character, its key would be an unknown one.
func checkCharacters(key, value string) error {
	if err := textfile.CheckASCII(key); err != nil {
		return fmt.Errorf("the key %w", err)
	}
	return checkSecurityValue(key, value)
}

// checkSecurityValue refuses invisible characters in names and rules, which would then match nothing. A secret may have any character.
func checkSecurityValue(key, value string) error {
	if o := core.BrokerOption(key); o == nil || o.Sensitive() || !isSecurityKey(key) {
		return nil
	}
	if err := textfile.CheckVisible(value); err != nil {
		return fmt.Errorf("the value of %s %w", key, err)
	}
	return nil
}

// checkJAASToken refuses the characters outside quotes that would silently become a part of a name or a password.
func checkJAASToken(token string) error {
	if token == "" || token[0] == '"' || token[0] == '\'' {
		return nil
	}
	if strings.ContainsAny(token, "“”„‘’") {
		return errors.New(`a quote is typographic; replace it with "`)
	}
	if err := textfile.CheckVisible(token); err != nil {
		return fmt.Errorf("a word outside quotes %w", err)
	}
	return nil
}
