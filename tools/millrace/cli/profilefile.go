package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf16"

	"millrace/broker/base/config"
	"millrace/broker/security/clientlogin"
)

// A profile is a connection in the format of a Kafka client's properties file, so Kafka's tools can use it too.
const profileSuffix = ".properties"

// profileDir returns the directory of the profiles that have a name.
func profileDir() (string, error) {
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "millrace"), err
}

// profilePath takes anything with a slash or a dot for a file, and anything else for the name of a saved profile.
func profilePath(nameOrFile string) (string, error) {
	if nameOrFile == standardOutput || strings.ContainsAny(nameOrFile, "/."+string(filepath.Separator)) {
		return nameOrFile, nil
	}
	dir, err := profileDir()
	return filepath.Join(dir, nameOrFile+profileSuffix), err
}

// profileNames returns nothing if there is no directory of profiles.
func profileNames() (names []string) {
	dir, err := profileDir()
	if err != nil {
		return nil
	}
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), profileSuffix); ok && !strings.Contains(name, ".") {
			names = append(names, name)
		}
	}
	return names
}

func loadProfile(nameOrFile string) (connection, error) {
	path, err := profilePath(nameOrFile)
	if err != nil {
		return connection{}, err
	}
	props, err := config.ReadProperties(path)
	if errors.Is(err, fs.ErrNotExist) && path != nameOrFile {
		return connection{}, unknown("profile", nameOrFile, profileNames(),
			"list the profiles with `millrace connection list`, or name a file, such as ./"+nameOrFile)
	}
	if err != nil {
		return connection{}, fmt.Errorf("read the profile: %w", err)
	}
	c, err := parseConnection(props)
	if err != nil {
		return c, fmt.Errorf("profile %s: %w", nameOrFile, err)
	}
	return c, nil
}

// parseConnection ignores the keys that do not concern the connection, since the file may be an application's.
func parseConnection(props map[string]string) (c connection, err error) {
	c.brokers = splitBrokers(props["bootstrap.servers"])
	c.tls, c.login, err = clientlogin.Parse(props)
	return c, err
}

// protocol returns the value of security.protocol.
func (c connection) protocol() string {
	transport := "SSL"
	if c.tls == nil {
		transport = "PLAINTEXT"
	}
	if c.login.Mechanism == "" {
		return transport
	}
	return "SASL_" + transport
}

// profile returns the content of the connection's profile.
func (c connection) profile() []byte {
	props := map[string]string{"bootstrap.servers": strings.Join(c.brokers, ","), "security.protocol": c.protocol()}
	maps.Copy(props, c.tls)
	if c.login.Mechanism != "" {
		props["sasl.mechanism"] = c.login.Mechanism
	}
	if c.login.TokenFile != "" {
		props[clientlogin.TokenURLKey] = clientlogin.FileURL(c.login.TokenFile)
	}
	if c.login.User != "" {
		props["sasl.jaas.config"] = passwordJAAS(c.login)
	}
	if c.login.Mechanism == clientlogin.GSSAPI {
		props["sasl.jaas.config"], props[clientlogin.ServiceNameKey] = kerberosJAAS(c.login.Kerberos), c.login.Kerberos.ServiceName()
	}
	text := []byte("# A profile for `millrace --profile`, and a properties file for Kafka's Java clients and tools.\n")
	for _, key := range slices.Sorted(maps.Keys(props)) {
		text = fmt.Appendf(text, "%s=%s\n", key, escapeProperty(props[key]))
	}
	return text
}

func passwordJAAS(l clientlogin.Login) string {
	module, extra := "scram.ScramLoginModule", ""
	if l.Mechanism == clientlogin.Plain {
		module = "plain.PlainLoginModule"
	}
	if l.Delegated {
		extra = ` tokenauth="true"`
	}
	quoted := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace
	return fmt.Sprintf(`org.apache.kafka.common.security.%s required username="%s" password="%s"%s;`, module, quoted(l.User), quoted(l.Password), extra)
}

// escapeProperty writes only ASCII, because Java reads properties files as ISO 8859-1.
func escapeProperty(value string) string {
	var b strings.Builder
	for i, unit := range utf16.Encode([]rune(value)) {
		switch {
		case unit == '\\':
			b.WriteString(`\\`)
		case unit == '\n':
			b.WriteString(`\n`)
		case unit < ' ' || unit > '~' || unit == ' ' && i == 0:
			fmt.Fprintf(&b, `\u%04x`, unit)
		default:
			b.WriteByte(byte(unit))
		}
	}
	return b.String()
}
