package environment

import (
	"fmt"
	"regexp"
	"strings"

	"millrace/net/textfile"
)

var (
	configVariable = regexp.MustCompile(`KAFKA_|MILLRACE_`)
	// joinedVariable matches a line of an env file that has become a part of the value before it.
	joinedVariable = regexp.MustCompile(`[\r\x{feff}\x{85}\x{2028}]((?:KAFKA|MILLRACE)_\w+)=`)
)

// splitVariable returns an entry of the environment without the byte order marks and the line end of the files that it has come from.
// It refuses an entry that hides a config.
func splitVariable(entry string) (name, value string, err error) {
	name, value, _ = strings.Cut(entry, "=")
	name, value = strings.TrimPrefix(name, textfile.ByteOrderMark), strings.TrimSuffix(strings.TrimPrefix(value, textfile.ByteOrderMark), "\r")
	if err := textfile.CheckASCII(name); err != nil && configVariable.MatchString(name) {
		return "", "", fmt.Errorf("the name of the variable %+q %w", name, err)
	}
	if m := joinedVariable.FindStringSubmatch(value); m != nil {
		return "", "", fmt.Errorf("the value of %s includes the variable %s; end each line of the env file with a line feed", name, m[1])
	}
	return name, value, nil
}
