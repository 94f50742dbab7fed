package config

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const secret = "hunter2-do-not-print"

// withProviders returns props together with the declarations of Kafka's three providers and of a third party's.
func withProviders(props map[string]string) map[string]string {
	all := map[string]string{
		"config.providers":             "env,file,dir,vault",
		"config.providers.env.class":   "org.apache.kafka.common.config.provider.EnvVarConfigProvider",
		"config.providers.file.class":  "org.apache.kafka.common.config.provider.FileConfigProvider",
		"config.providers.dir.class":   "org.apache.kafka.common.config.provider.DirectoryConfigProvider",
		"config.providers.vault.class": "com.example.VaultConfigProvider",
		"listeners":                    "PLAINTEXT://127.0.0.1:9092",
	}
	maps.Copy(all, props)
	return all
}

// secretsDir returns a directory with a properties file and files that hold one value each, as Kubernetes mounts them.
func secretsDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, content := range map[string]string{
		"node.properties": "zone=eu-west-1a\npassword=" + secret + "\n",
		"partitions":      "12\n",
		"host":            "localhost\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestProvidersResolvePlaceholders(t *testing.T) {
	dir := secretsDir(t)
	t.Setenv("HOST", "localhost")
	t.Setenv("PORT", "19092")
	t.Setenv("HOURS", "2")
	b, warnings, err := core.Load(withProviders(map[string]string{
		"config.providers.file.param.allowed.paths":    "/etc/none," + dir,
		"config.providers.env.param.allowlist.pattern": "HO.*|PORT",
		"advertised.listeners":                         "PLAINTEXT://${env:HOST}:${env:PORT}",
		"listeners":                                    "PLAINTEXT://${dir:" + dir + ":host}:9092",
		"log.retention.hours":                          "${env:HOURS}",
		"broker.rack":                                  "${file:" + dir + "/node.properties:zone}",
		"num.partitions":                               "${dir:" + dir + ":partitions}",
	}))
	if err != nil || len(warnings) > 0 {
		t.Fatalf("error %v, warnings %v", err, warnings)
	}
	topic, err := b.ResolveTopic(nil)
	if err != nil {
		t.Fatal(err)
	}
	l := b.Listeners[0]
	got := fmt.Sprintln(l.AdvertisedHost, l.AdvertisedPort, topic.RetentionMs, b.Rack, b.num("num.partitions"))
	if want := "localhost 19092 7200000 eu-west-1a 12\n"; got != want {
		t.Errorf("got %swant %s", got, want)
	}
}

func TestAnUnresolvedPlaceholderEndsTheStart(t *testing.T) {
	dir, other := secretsDir(t), t.TempDir()
	if err := os.Symlink(dir, filepath.Join(other, "link")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOST", "localhost")
	for _, c := range []struct{ placeholder, param, value, want string }{
		{"${vault:kafka:rack}", "", "", "com.example.VaultConfigProvider, which Millrace does not support"},
		{"${aws:rack}", "", "", `provider "aws" is not listed in config.providers`},
		{"${env:MILLRACE_TEST_NOT_SET}", "", "", "environment variable MILLRACE_TEST_NOT_SET is not set"},
		{"${env:a:HOST}", "", "", "takes no path"},
		{"${env:HOST}", "env.param.allowlist.pattern", "HO", "allowlist.pattern"},
		{"${env:HOST}", "env.class", "", "config.providers.env.class is not set"},
		{"${file:" + dir + "/node.properties:rack}", "", "", `has no key "rack"`},
		{"${file:" + dir + "/none:zone}", "", "", "no such file"},
		{"${file:" + dir + "/node.properties:zone}", "file.param.allowed.paths", other, "allowed.paths"},
		{"${file:" + other + "/link/node.properties:zone}", "file.param.allowed.paths", other, "allowed.paths"},
		{"${dir:" + dir + ":partitions}", "dir.param.allowed.paths", other, "allowed.paths"},
		{"${dir:" + other + ":link/partitions}", "", "", "is not a file name"},
	} {
		props := withProviders(map[string]string{"broker.rack": c.placeholder})
		if c.param != "" {
			props["config.providers."+c.param] = c.value
		}
		_, _, err := core.Load(props)
		if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), "broker.rack") {
			t.Errorf("%s: got %v, want the key and %q", c.placeholder, err, c.want)
		}
	}
}

func TestResolvedPasswordsAreNeverShown(t *testing.T) {
	password := "${file:" + secretsDir(t) + "/node.properties:password}"
	keys := []string{
		"ssl.keystore.password", "listener.name.plaintext.ssl.key.password", "delegation.token.secret.key",
		"rsm.config.aws.secret.access.key",
	}
	props := withProviders(map[string]string{"my.plugin.token": password})
	for _, key := range keys {
		props[key] = password
	}
	b, warnings, err := core.Load(props)
	if err != nil {
		t.Fatal(err)
	}
	described, _ := json.Marshal(b.Entries(nil))
	shown := fmt.Sprint(warnings) + string(described)
	_, _, err = core.Load(withProviders(map[string]string{"sasl.jaas.config": "PlainLoginModule required password=" + password}))
	if shown += fmt.Sprint(err); strings.Contains(shown, secret) {
		t.Errorf("the password is in\n%s", shown)
	}
	for _, key := range keys {
		if got := b.Entries([]string{key}); len(got) != 1 || !got[0].Sensitive || got[0].Source != StaticBroker {
			t.Errorf("%s is described as %+v, want a sensitive static config", key, got)
		}
	}
}

// Any client can alter configs, so resolving its placeholders would let it read the broker's files.
func TestPlaceholdersFromClientsAreNotResolved(t *testing.T) {
	const key = "errors.deadletterqueue.topic.name.prefix"
	placeholder := "${file:" + secretsDir(t) + "/node.properties:password}"
	b, err := mustLoad(t, withProviders(nil)).WithDynamic(map[string]string{key: placeholder}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got, _, _ := b.Value(key); got != placeholder {
		t.Errorf("got %q", got)
	}
}
