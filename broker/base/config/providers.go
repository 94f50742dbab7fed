package config

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"millrace/net/textfile"
)

const (
	providersKey    = "config.providers"
	providerPackage = "org.apache.kafka.common.config.provider."
)

// placeholder matches ${provider:key} and ${provider:path:key} (KIP-297).
var placeholder = regexp.MustCompile(`\$\{([^}:]*):(?:([^}:]*):)?([^}]*)\}`)

// resolvePlaceholders replaces the placeholders in the static configuration with the values of the providers that it
// declares. Kafka leaves a placeholder that it cannot resolve in the value; here that is an error, because the value
// is never what the operator meant. Errors contain no resolved value.
//
// Dynamic configs are not resolved. Any client may set them, and could then read the broker's files.
func (t *Table) resolvePlaceholders(static map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(static)) {
		if strings.HasPrefix(name, providersKey) {
			continue
		}
		var failed error
		static[name] = placeholder.ReplaceAllStringFunc(static[name], func(text string) string {
			m := placeholder.FindStringSubmatch(text)
			value, err := provider{m[1], static}.get(m[2], m[3])
			switch {
			case err == nil || failed != nil:
			case t.BrokerOption(name).Sensitive() && !slices.Contains(splitList(static[providersKey]), m[1]): // the text may be a password
				failed = fmt.Errorf("%s contains what looks like a placeholder, ${PROVIDER:KEY}, but that provider is not listed in %s; "+
					"list it, or, if the text is a part of the secret, change the secret or read it through a provider", name, providersKey)
			default:
				failed = fmt.Errorf("resolve %s in %s: %w", text, name, err)
			}
			return value
		})
		if failed != nil {
			return failed
		}
	}
	return nil
}

// withPlaceholders makes an error about an invalid value quote what props has. A provider may have returned a secret.
func withPlaceholders(err error, props map[string]string) error {
	if invalid, ok := errors.AsType[*InvalidError](err); ok && placeholder.MatchString(props[invalid.Name]) {
		invalid.Value = props[invalid.Name]
	}
	return err
}

// provider is a config provider as the static configuration declares it under config.providers.NAME.
type provider struct {
	name   string
	static map[string]string
}

// setting returns the full name and the value of one of the provider's own configs.
func (p provider) setting(suffix string) (key, value string) {
	key = providersKey + "." + p.name + "." + suffix
	return key, strings.TrimSpace(p.static[key])
}

func (p provider) get(path, key string) (string, error) {
	if !slices.Contains(splitList(p.static[providersKey]), p.name) {
		return "", fmt.Errorf("provider %q is not listed in %s", p.name, providersKey)
	}
	switch classKey, class := p.setting("class"); class {
	case providerPackage + "EnvVarConfigProvider":
		return p.fromEnvironment(path, key)
	case providerPackage + "FileConfigProvider":
		return p.fromFile(path, key)
	case providerPackage + "DirectoryConfigProvider":
		return p.fromDirectory(path, key)
	case "":
		return "", fmt.Errorf("%s is not set", classKey)
	default:
		return "", fmt.Errorf("provider %q has the class %s, which Millrace does not support; it supports Kafka's "+
			"EnvVarConfigProvider, FileConfigProvider and DirectoryConfigProvider", p.name, class)
	}
}

// fromEnvironment returns the value of an environment variable.
func (p provider) fromEnvironment(path, variable string) (string, error) {
	if path != "" {
		return "", errors.New("EnvVarConfigProvider takes no path")
	}
	if key, pattern := p.setting("param.allowlist.pattern"); pattern != "" {
		allowed, err := regexp.MatchString("^(?:"+pattern+")$", variable)
		if err != nil {
			return "", fmt.Errorf("%s: %w", key, err)
		}
		if !allowed {
			return "", fmt.Errorf("%s does not match %s", variable, key)
		}
	}
	value, ok := os.LookupEnv(variable)
	if !ok {
		return "", fmt.Errorf("environment variable %s is not set", variable)
	}
	return strings.TrimPrefix(value, textfile.ByteOrderMark), nil
}

// fromFile returns the value of a key in a properties file.
func (p provider) fromFile(path, key string) (string, error) {
	if err := p.checkPath(path); err != nil {
		return "", err
	}
	text, err := textfile.Read(path)
	if err != nil {
		return "", err
	}
	props, err := ParseProperties(strings.NewReader(text)) // the keys are not those of configs, and may have any letter
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	value, ok := props[key]
	if !ok {
		return "", fmt.Errorf("%s has no key %q", path, key)
	}
	return value, nil
}

// fromDirectory returns the contents of a file in a directory, without the surrounding white space: such files usually
// end in a newline.
func (p provider) fromDirectory(dir, file string) (string, error) {
	if err := p.checkPath(dir); err != nil {
		return "", err
	}
	if file != filepath.Base(file) {
		return "", fmt.Errorf("%q is not a file name", file)
	}
	content, err := textfile.Read(filepath.Join(dir, file))
	return strings.TrimSpace(content), err
}

// checkPath returns an error if the provider has allowed.paths and path, with its links followed, is outside them.
func (p provider) checkPath(path string) error {
	if path == "" {
		return fmt.Errorf("the placeholder must have the form ${%s:PATH:KEY}", p.name)
	}
	key, allowed := p.setting("param.allowed.paths")
	if allowed == "" {
		return nil
	}
	target, err := filepath.EvalSymlinks(absolute(path))
	if err != nil {
		return err
	}
	for _, root := range splitList(allowed) {
		root, err := filepath.EvalSymlinks(root)
		if err != nil {
			continue
		}
		if rel, err := filepath.Rel(root, target); err == nil && filepath.IsLocal(rel) {
			return nil
		}
	}
	return fmt.Errorf("%s is outside %s", path, key)
}
