package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"millrace/net/textfile"
)

const (
	systemConfigFile = "/etc/krb5.conf"
	defaultClockSkew = 5 * time.Minute
	maxIncludeDepth  = 8
)

// krb5Conf holds what this package uses of krb5.conf.
type krb5Conf struct {
	// values has keys such as "libdefaults default_realm" and "realms EXAMPLE.COM kdc". Of several values the first counts.
	values    map[string][]string
	clockSkew time.Duration
	permitted []int32 // encryption types
}

// loadConf reads file. If that is empty, it reads the file that a JVM with KAFKA_OPTS would read, or else those of
// KRB5_CONFIG, or else the system's. As in MIT Kerberos, the last two need not exist.
func loadConf(file string) (*krb5Conf, error) {
	c := &krb5Conf{values: map[string][]string{}, clockSkew: defaultClockSkew}
	if realm := javaProperty("java.security.krb5.realm"); realm != "" {
		c.add("libdefaults default_realm", realm)
		if kdcs := javaProperty("java.security.krb5.kdc"); kdcs != "" {
			c.values["realms "+realm+" kdc"] = splitJavaKDCs(kdcs)
		}
	}
	file = cmp.Or(file, javaProperty("java.security.krb5.conf"))
	files := []string{file}
	if file == "" {
		files = slices.DeleteFunc(filepath.SplitList(cmp.Or(os.Getenv("KRB5_CONFIG"), systemConfigFile)), func(name string) bool {
			_, err := os.Stat(name)
			return errors.Is(err, fs.ErrNotExist)
		})
	}
	for _, name := range files {
		if err := c.read(name, 0); err != nil {
			return nil, fmt.Errorf("read the Kerberos configuration: %w", err)
		}
	}
	if err := c.parseDefaults(); err != nil {
		return nil, fmt.Errorf("%s: %w", strings.Join(files, ", "), err)
	}
	return c, nil
}

// javaProperty returns the value of the last -Dname=value in KAFKA_OPTS.
func javaProperty(name string) (value string) {
	for option := range strings.FieldsSeq(os.Getenv("KAFKA_OPTS")) {
		if v, ok := strings.CutPrefix(strings.Trim(option, `"'`), "-D"+name+"="); ok {
			value = strings.Trim(v, `"'`)
		}
	}
	return value
}

// splitJavaKDCs splits HOST[:PORT]:HOST[:PORT].
func splitJavaKDCs(list string) (kdcs []string) {
	for part := range strings.SplitSeq(list, ":") {
		if _, err := strconv.Atoi(part); err == nil && len(kdcs) > 0 {
			kdcs[len(kdcs)-1] += ":" + part
		} else {
			kdcs = append(kdcs, part)
		}
	}
	return kdcs
}

func (c *krb5Conf) add(key, value string) { c.values[key] = append(c.values[key], value) }

func (c *krb5Conf) libDefault(name string) string {
	return cmp.Or(c.values["libdefaults "+name]...)
}

func (c *krb5Conf) defaultRealm() string { return c.libDefault("default_realm") }

// read skips the lines that it does not understand, because the file belongs to the whole machine. It refuses only those that
// would not mean what they seem to.
func (c *krb5Conf) read(file string, depth int) error {
	if depth > maxIncludeDepth {
		return fmt.Errorf("%s includes itself", file)
	}
	content, err := readFile(file)
	if err != nil {
		return err
	}
	text, err := textfile.Decode(string(content))
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	var path []string // the section, and the open braces in it
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		key, value, assigns := strings.Cut(line, "=")
		key, value = strings.TrimSpace(key), strings.Trim(strings.TrimSpace(value), `"`)
		hidden := textfile.CheckVisible(key)
		switch words := strings.Fields(line); {
		case line == "" || line[0] == '#' || line[0] == ';':
		case hidden != nil:
			err = fmt.Errorf("%s: line %d %w", file, i+1, hidden)
		case len(words) == 2 && words[0] == "include":
			err = c.read(words[1], depth+1)
		case len(words) == 2 && words[0] == "includedir":
			err = c.readDir(words[1], depth+1)
		case line[0] == '[':
			section, _, _ := strings.Cut(line[1:], "]")
			path = []string{section}
		case line[0] == '}' && len(path) > 1:
			path = path[:len(path)-1]
		case assigns && value == "{":
			path = append(path, key)
		case assigns:
			c.add(strings.Join(path, " ")+" "+key, value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readDir ignores a missing directory: the file is often copied from a machine that has one into a container.
func (c *krb5Conf) readDir(dir string, depth int) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	included := regexp.MustCompile(`^(?:[\w-]+|[^.].*\.conf)$`)
	for _, e := range entries {
		if !e.IsDir() && included.MatchString(e.Name()) {
			if err := c.read(filepath.Join(dir, e.Name()), depth); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *krb5Conf) parseDefaults() (err error) {
	if text := c.libDefault("clockskew"); text != "" {
		if c.clockSkew, err = time.ParseDuration(text); err != nil {
			c.clockSkew, err = time.ParseDuration(text + "s")
		}
		if err != nil || c.clockSkew <= 0 {
			return fmt.Errorf("clockskew is %q; set it to a number of seconds", text)
		}
	}
	if c.permitted = parseEncryptionTypes(cmp.Or(c.libDefault("permitted_enctypes"), "default")); len(c.permitted) == 0 {
		return errors.New("permitted_enctypes has no AES type, and Millrace accepts no other; add aes256-cts-hmac-sha1-96")
	}
	return nil
}

// realmOf returns the realm that the section domain_realm gives a host, or "".
func (c *krb5Conf) realmOf(host string) string {
	for more := true; more; {
		if realm := cmp.Or(c.values["domain_realm "+host]...); realm != "" {
			return realm
		}
		_, host, more = strings.Cut(host, ".")
		if realm := cmp.Or(c.values["domain_realm ."+host]...); realm != "" {
			return realm
		}
	}
	return ""
}
