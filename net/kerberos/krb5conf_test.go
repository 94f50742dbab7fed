package kerberos

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
)

func write(t testing.TB, path, content string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestTheConfigurationOfADistributionIsRead(t *testing.T) {
	dir := t.TempDir()
	write(t, filepath.Join(dir, "crypto-policies"), "[libdefaults]\npermitted_enctypes = aes -aes128-cts, -aes128-sha2 camellia256-cts-cmac\n")
	write(t, filepath.Join(dir, "old.conf.bak"), "[libdefaults]\ndefault_realm = OLD\n")
	c, err := loadConf(write(t, filepath.Join(t.TempDir(), "krb5.conf"), `includedir `+dir+`
includedir /no/such/directory
[libdefaults]
 # default_realm = EXAMPLE.COM
 dns_canonicalize_hostname = fallback
 v4_name_convert = {
   default_realm = NESTED
 }
 default_realm = CORP
 clockskew = 120
[realms]
 CORP = {
  kdc = one.corp
  auth_to_local = RULE:[1:$1@$0](.{1,8}@CORP)s/@.*//
  kdc = two.corp:750
 }
[domain_realm]
 .lab.corp = LAB
 odd.lab.corp = CORP
`))
	if err != nil {
		t.Fatal(err)
	}
	if c.defaultRealm() != "CORP" || c.clockSkew != 2*time.Minute || !slices.Equal(c.kdcs(t.Context(), "CORP"), []string{"one.corp:88", "two.corp:750"}) ||
		!slices.Equal(c.permitted, []int32{etypeID.AES256_CTS_HMAC_SHA1_96, etypeID.AES256_CTS_HMAC_SHA384_192}) ||
		c.realmOf("a.b.lab.corp") != "LAB" || c.realmOf("odd.lab.corp") != "CORP" || c.realmOf("corp") != "" {
		t.Errorf("got %+v", c)
	}
}

func TestTheEnvironmentNamesTheConfiguration(t *testing.T) {
	file := func(realm string) string {
		return write(t, filepath.Join(t.TempDir(), "krb5.conf"), "[libdefaults]\ndefault_realm="+realm)
	}
	t.Setenv("KRB5_CONFIG", "/missing:"+file("MIT"))
	for options, want := range map[string]string{
		"-Xmx1g": "MIT",
		"-Xmx1g -Djava.security.krb5.conf=" + file("JAVA"):                  "JAVA",
		"-Djava.security.krb5.realm=PROPERTY -Djava.security.krb5.kdc=a:88": "PROPERTY",
	} {
		t.Setenv("KAFKA_OPTS", options)
		if c, err := loadConf(""); err != nil || c.defaultRealm() != want {
			t.Errorf("%s: got %+v and %v", options, c, err)
		}
	}
	t.Setenv("KAFKA_OPTS", "-Djava.security.krb5.conf=/missing")
	if _, err := loadConf(""); err == nil {
		t.Error("a missing file is ignored")
	}
}

func TestInvisibleCharactersHideNoSetting(t *testing.T) {
	path := filepath.Join(t.TempDir(), "krb5.conf")
	if c, err := loadConf(write(t, path, "\ufeff[libdefaults]\r# f\xfcr\r\u00a0clockskew = 7\r")); err != nil || c.clockSkew != 7*time.Second {
		t.Errorf("got %+v, %v", c, err)
	}
	if _, err := loadConf(write(t, path, "[libdefaults]\n\u200bclockskew = 7")); err == nil || !strings.Contains(err.Error(), "line 2 has the invisible") {
		t.Errorf("got %v", err)
	}
}
