package config

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"

	"millrace/net/textfile"
)

// maxPropertiesLine is the maximum length of a logical line of a properties file, in bytes.
const maxPropertiesLine = 1 << 20

var errUnicodeEscape = errors.New(`\u needs four hexadecimal digits; write a backslash twice`)

// ReadProperties reads a file of configs that a user has written.
func ReadProperties(path string) (map[string]string, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	props := map[string]string{}
	err = scanProperties(strings.NewReader(text), func(_ int, key, value string) error {
		props[key] = value
		return checkCharacters(key, value)
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return props, nil
}

// ParseProperties reads the syntax of java.util.Properties, in UTF-8: a key and a value are separated by =, : or
// blanks; a line that begins with # or ! is a comment; a backslash at its end continues a line; \t \n \r \f \uXXXX
// and \ before any other character are escapes. If a key is repeated, the last value wins. A user's text must have passed
// textfile.Decode.
func ParseProperties(r io.Reader) (map[string]string, error) {
	props := map[string]string{}
	err := scanProperties(r, func(_ int, key, value string) error {
		props[key] = value
		return nil
	})
	if err != nil {
		return nil, err
	}
	return props, nil
}

// scanProperties calls found for each property, with the number of its first line. Its own errors quote nothing.
func scanProperties(r io.Reader, found func(line int, key, value string) error) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, 0, 4096), maxPropertiesLine)
	lines.Split(splitAnyNewline)
	number, start := 0, 0
	var logical strings.Builder
	continued := false
	flush := func() error {
		key, value := splitProperty(logical.String())
		logical.Reset()
		key, keyErr := unescape(key)
		value, valueErr := unescape(value)
		err := cmp.Or(keyErr, valueErr)
		if err == nil {
			err = found(start, key, value)
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", start, err)
		}
		return nil
	}
	for lines.Scan() {
		number++
		line := strings.TrimLeft(lines.Text(), " \t\f")
		if !continued {
			if line == "" || line[0] == '#' || line[0] == '!' {
				continue
			}
			start = number
		}
		continued = endsInBackslash(line)
		if continued {
			line = line[:len(line)-1]
		}
		if logical.Len()+len(line) > maxPropertiesLine {
			return fmt.Errorf("line %d: longer than %d bytes", start, maxPropertiesLine)
		}
		logical.WriteString(line)
		if !continued {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("line %d: %w", number+1, err)
	}
	if continued && logical.Len() > 0 {
		return flush()
	}
	return nil
}

// splitAnyNewline ends lines at \n, \r and \r\n, as Java does.
func splitAnyNewline(data []byte, atEOF bool) (advance int, token []byte, err error) {
	if i := bytes.IndexAny(data, "\r\n"); i >= 0 && i+1 < len(data) && data[i] == '\r' && data[i+1] != '\n' {
		return i + 1, data[:i], nil
	}
	return bufio.ScanLines(data, atEOF)
}

// endsInBackslash reports whether a line ends in an odd number of backslashes.
func endsInBackslash(line string) bool {
	n := len(line) - len(strings.TrimRight(line, `\`))
	return n%2 == 1
}

// splitProperty splits a logical line at its first unescaped separator.
func splitProperty(line string) (key, value string) {
	i := 0
	for i < len(line) && !strings.ContainsRune("=: \t\f", rune(line[i])) {
		if line[i] == '\\' {
			i++
		}
		i++
	}
	i = min(i, len(line))
	key, rest := line[:i], strings.TrimLeft(line[i:], " \t\f")
	if rest != "" && (rest[0] == '=' || rest[0] == ':') {
		rest = strings.TrimLeft(rest[1:], " \t\f")
	}
	return key, rest
}

// propertyEscape matches one escape, or a run of \uXXXX, in which two may form a surrogate pair.
var propertyEscape = regexp.MustCompile(`(?s)(?:\\u[[:xdigit:]]{4})+|\\.?`)

var controlEscapes = map[string]string{`\t`: "\t", `\n`: "\n", `\r`: "\r", `\f`: "\f"}

func unescape(s string) (plain string, err error) {
	plain = propertyEscape.ReplaceAllStringFunc(s, func(escape string) string {
		run, isUnicode := strings.CutPrefix(escape, `\u`)
		if !isUnicode {
			return cmp.Or(controlEscapes[escape], escape[1:])
		}
		var units []uint16
		for digits := range strings.SplitSeq(run, `\u`) {
			unit, invalid := strconv.ParseUint(digits, 16, 16)
			if invalid != nil {
				err = errUnicodeEscape
			}
			units = append(units, uint16(unit))
		}
		return string(utf16.Decode(units))
	})
	return plain, err
}
