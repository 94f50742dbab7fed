package kdctest

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// Realm is the realm of every KDC.
const Realm = "MILLRACE.TEST"

// EncryptionTypes lists the types of the keys that a principal has by default.
var EncryptionTypes = []string{"aes256-cts-hmac-sha1-96", "aes128-cts-hmac-sha1-96", "aes256-cts-hmac-sha384-192", "aes128-cts-hmac-sha256-128"}

// KDC is a running KDC.
type KDC struct {
	ConfigFile string // a krb5.conf for its clients
	dir        string
	process    *os.Process
	ended      chan struct{}
}

// New starts a KDC that ends with the test.
func New(t testing.TB) *KDC {
	t.Helper()
	k, err := Start(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Stop)
	return k
}

// Start creates a realm in dir and starts its KDC. The caller must call Stop.
func Start(dir string) (k *KDC, err error) {
	k = &KDC{ConfigFile: filepath.Join(dir, "krb5.conf"), dir: dir}
	if err := k.configure(); err != nil {
		return nil, err
	}
	if err := k.run("kdb5_util", "create", "-s", "-P", "master-secret"); err != nil {
		return nil, err
	}
	for range 5 { // another process may take the port first
		if err = k.launch(); err == nil {
			return k, nil
		}
		err = errors.Join(err, k.configure())
	}
	return nil, err
}

// configure chooses a port, and writes one file for both the KDC and its clients.
func (k *KDC) configure() error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer l.Close()
	return os.WriteFile(k.ConfigFile, fmt.Appendf(nil, `[libdefaults]
  default_realm = %[1]s
  dns_lookup_kdc = false
  dns_lookup_realm = false
  udp_preference_limit = 1
[realms]
  %[1]s = {
    kdc = %[2]s
    kdc_listen = %[2]s
    kdc_tcp_listen = %[2]s
    database_name = %[3]s/principals
    key_stash_file = %[3]s/stash
    supported_enctypes = %[4]s
  }
[logging]
  default = FILE:%[3]s/kdc.log
`, Realm, l.Addr(), k.dir, strings.Join(EncryptionTypes, ":normal ")+":normal"), 0o600)
}

func (k *KDC) command(program string, args ...string) *exec.Cmd {
	if _, err := exec.LookPath(program); err != nil { // only root has this directory in its PATH
		program = filepath.Join("/usr/sbin", program)
	}
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), "KRB5_CONFIG="+k.ConfigFile, "KRB5_KDC_PROFILE="+k.ConfigFile, "LC_ALL=C")
	return cmd
}

func (k *KDC) run(program string, args ...string) error {
	cmd := k.command(program, args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s (from tools/test/programs.sh): %w: %s", program, err, out)
	}
	return nil
}

// launch returns when the KDC has opened its port.
func (k *KDC) launch() error {
	cmd, started := k.command("krb5kdc", "-n"), make(chan error, 1)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	stderr, err := cmd.StderrPipe()
	if err != nil {
		return err
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		runtime.LockOSThread() // the signal is sent when the thread that started the process ends
		if err := cmd.Start(); err != nil {
			started <- err
			return
		}
		k.process, k.ended = cmd.Process, ended
		line, _ := bufio.NewReader(stderr).ReadString('\n')
		if strings.Contains(line, "starting") {
			started <- nil
		} else {
			started <- fmt.Errorf("krb5kdc has not started: %s", line)
		}
		_, _ = io.Copy(io.Discard, stderr) // until the process ends
		_ = cmd.Wait()                     // it is killed
	}()
	return <-started
}

// Stop ends the KDC. It may be called twice.
func (k *KDC) Stop() {
	_ = k.process.Kill() // fails if it has ended
	<-k.ended
}

// Admin runs one command of kadmin.
func (k *KDC) Admin(args ...string) error { return k.run("kadmin.local", args...) }

// Keytab returns the file in which Add puts the keys of a principal.
func (k *KDC) Keytab(principal string) string {
	return filepath.Join(k.dir, strings.ReplaceAll(principal, "/", "_")+".keytab")
}

// Add creates principals that need pre-authentication, each with a keytab.
func (k *KDC) Add(principals ...string) error {
	for _, p := range principals {
		if err := errors.Join(k.Admin("addprinc", "-randkey", "+requires_preauth", p), k.Admin("ktadd", "-k", k.Keytab(p), p)); err != nil {
			return err
		}
	}
	return nil
}

// Kinit logs a principal in, and returns its ticket cache.
func (k *KDC) Kinit(principal string) (cache string, err error) {
	cache = k.Keytab(principal) + ".tickets"
	return cache, k.run("kinit", "-k", "-t", k.Keytab(principal), "-c", cache, principal)
}

// JAAS returns the sasl.jaas.config of a principal.
func (k *KDC) JAAS(principal string) string {
	return fmt.Sprintf(`com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab=%q principal="%s@%s";`,
		k.Keytab(principal), principal, Realm)
}
