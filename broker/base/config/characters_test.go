package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestASecurityConfigIsNeverLostToAnInvisibleCharacter(t *testing.T) {
	const key, line = "authorizer.class.name", "authorizer.class.name=" + StandardAuthorizer
	path := filepath.Join(t.TempDir(), "file")
	for text, want := range map[string]string{
		"\ufeff" + line:                           StandardAuthorizer,
		"node.id=1\r\n\ufeff" + line:              StandardAuthorizer,
		"\ufeff# f\xfcr\r" + line + "\r":          StandardAuthorizer,
		"ssl.key.password=\u00a0\n" + line:        StandardAuthorizer,
		"# no line break\ufeff" + line:            "line 1 has the invisible character U+FEFF",
		"node.id=1\na\x00u\x00t\x00":              "line 2 is in UTF-16",
		"\n\u200b" + line:                         "line 2: the key has the invisible character U+200B",
		key + "\u00a0= " + StandardAuthorizer:     "line 1: the key has the invisible character U+00A0",
		"\u0430" + line[1:]:                       "line 1: the key has the character U+0430",
		`\u00EF\u00BB\u00BF` + line:               "line 1: the key has the character U+00EF",
		"ssl.principal.mapping.rules=RULE:\u200b": "line 1: the value of ssl.principal.mapping.rules has the invisible",
		"super.users=User:J\xf6rg":                "line 1: the value of super.users is not in UTF-8",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		node, warnings, nodeErr := core.ParseNodeProperties(strings.NewReader(text))
		client, clientErr := ReadProperties(path)
		for _, got := range []string{fmt.Sprint(node[key], nodeErr), fmt.Sprint(client[key], clientErr)} {
			if !strings.Contains(got, want) || len(warnings) > 0 {
				t.Errorf("%q: got %s, %v, want %s", text, got, warnings, want)
			}
		}
	}
}

func TestProvidersLeaveOutAByteOrderMark(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "f"), []byte("\ufeffjörg=1\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	static := map[string]string{
		providersKey: "f,d", providersKey + ".f.class": providerPackage + "FileConfigProvider", providersKey + ".d.class": providerPackage + "DirectoryConfigProvider",
		"broker.rack": "${f:" + dir + "/f:jörg} ${d:" + dir + ":f}",
	}
	if err := core.resolvePlaceholders(static); err != nil || static["broker.rack"] != "1 jörg=1" {
		t.Errorf("got %q, %v", static["broker.rack"], err)
	}
}

func TestJAASRefusesMisleadingCharactersOutsideQuotes(t *testing.T) {
	for option, want := range map[string]string{"user_jörg=\"\u00a0“\"": "<nil>", "\u00a0user_a=b": "U+00A0", "user_a=“b”": "typographic"} {
		module := loginModules[0] + " required " + option + ";"
		_, err := ParseJAAS(module)
		_, fileErr := ParseJAASFile("KafkaServer {\n" + module + "};")
		if !strings.Contains(fmt.Sprint(err), want) || !strings.Contains(fmt.Sprint(fileErr), want) || err != nil && !strings.HasPrefix(fileErr.Error(), "line 2: ") {
			t.Errorf("%q: got %v and %v, want %s", option, err, fileErr, want)
		}
	}
}
