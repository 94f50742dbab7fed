package source

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"

	"millrace/broker/base/config"
	"millrace/broker/security/clientlogin"
	"millrace/net/tlsconf"
)

// credentials is how to connect. The zero value is plaintext without a login.
type credentials struct {
	tls   *tlsconf.Context
	login sasl.Mechanism
}

const maxConfigFileBytes = 1 << 20

// brokerKeys tell a node's own configuration from a client's.
var brokerKeys = []string{"node.id", "broker.id", "process.roles", "listeners", "log.dirs", "log.dir"}

// loadCredentials reads a client's properties file. An administrator chooses both the path and the address to which the
// credentials go, so it refuses the files that were not written for this source.
func loadCredentials(path string, bootstrap []string) (c credentials, err error) {
	if path == "" {
		return c, nil
	}
	if !filepath.IsAbs(path) || filepath.Ext(path) != ".properties" {
		return c, fmt.Errorf("the path %.200q must be absolute, and end in .properties", path)
	}
	info, err := os.Stat(path)
	if err != nil {
		return c, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxConfigFileBytes {
		return c, fmt.Errorf("%s is not a properties file", path)
	}
	props, err := config.ReadProperties(path)
	if err != nil {
		return c, err
	}
	if c, err = parseCredentials(props, bootstrap); err != nil {
		return c, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

func parseCredentials(props map[string]string, bootstrap []string) (c credentials, err error) {
	if slices.ContainsFunc(brokerKeys, func(key string) bool { return props[key] != "" }) {
		return c, errors.New("this is a broker's configuration; give the mirror a client's file with a user of its own")
	}
	meantFor := strings.Fields(strings.ReplaceAll(props["bootstrap.servers"], ",", " "))
	if len(meantFor) > 0 && slices.ContainsFunc(bootstrap, func(a string) bool { return !slices.Contains(meantFor, a) }) {
		return c, errors.New("bootstrap.servers does not list the addresses of the source; add them, or remove the line")
	}
	settings, login, err := clientlogin.Parse(props)
	if err == nil && len(meantFor) == 0 && (login.Mechanism == clientlogin.Plain && login.Password != "" || login.Mechanism == clientlogin.OAuthBearer) {
		return c, fmt.Errorf("%s reveals the secret to the source, so the file must name that; add the line bootstrap.servers=%s",
			login.Mechanism, strings.Join(bootstrap, ","))
	}
	if err == nil && settings != nil {
		c.tls, err = settings.Load()
	}
	if err == nil && login.Mechanism != "" {
		c.login, err = login.SASL()
	}
	return c, err
}
