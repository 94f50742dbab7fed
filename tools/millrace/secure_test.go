//go:build long

package main

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// secureCluster follows the documents on this machine. Each of their machines 10.0.0.N is a loopback address.
type secureCluster struct {
	*shell
	network string // such as "127.5.80."
	started []*bufio.Scanner
}

// steps returns the shell blocks of one section.
func (c *secureCluster) steps(path, heading string) (blocks []string) {
	document, err := os.ReadFile("../../" + path)
	if err != nil {
		c.t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(document), heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	// Another port than the default leaves room for a broker that listens on all addresses.
	section = regexp.MustCompile(`10\.0\.0\.(\d)(:9092)?`).ReplaceAllString(section, c.network+"${1}:29092")
	for _, m := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, m[1])
	}
	if len(blocks) == 0 {
		c.t.Fatalf("%s has no commands under %q", path, heading)
	}
	return blocks
}

// startNode runs a command in a copy of the node's directory, which proves that the node needs no other file.
func (c *secureCluster) startNode(id int, command string) *os.Process {
	machine := c.t.TempDir()
	if err := os.CopyFS(machine, os.DirFS(filepath.Join(c.dir, "secure", fmt.Sprint("node", id)))); err != nil {
		c.t.Fatal(err)
	}
	c.run("ln -s $PWD/bin/millrace " + machine)
	node := c.command("exec " + strings.TrimSpace(command))
	node.Dir, node.Env = machine, append(node.Env, "MILLRACE_LOG_SLAB_BYTES=16777216", "MILLRACE_OFFSETS_TOPIC_NUM_PARTITIONS=2",
		fmt.Sprintf("MILLRACE_HTTP_LISTEN=%s%d:29644", c.network, id))
	node.Cancel = func() error { return node.Process.Kill() }
	var log strings.Builder
	node.Stderr = &log
	c.started = append(c.started, c.start(node))
	c.t.Cleanup(func() {
		node.Wait()
		if c.t.Failed() || strings.Contains(log.String(), "WITHOUT AUTHENTICATION") {
			c.t.Errorf("the log of node %d:\n%s", id, &log)
		}
	})
	return node.Process
}

func (c *secureCluster) awaitReady() {
	for _, banner := range c.started {
		for !strings.Contains(banner.Text(), "ready") {
			if !banner.Scan() {
				c.t.Fatal("a node did not start")
			}
		}
	}
	c.started = nil
}

func (c *secureCluster) expectRefusal(script, reason string) {
	c.t.Helper()
	if out, err := c.command(script).CombinedOutput(); err == nil || !strings.Contains(string(out), reason) {
		c.t.Errorf("%s: got %v, %s; want a refusal with %q", script, err, out, reason)
	}
}

// checkConsole expects that the console needs a login, and that it reaches every broker for the administrator.
func (c *secureCluster) checkConsole() {
	password := regexp.MustCompile(`password="?([^"\s]+)`).FindStringSubmatch(c.run("cat secure/admin.properties"))[1]
	for login, want := range map[string]string{"": "log in with", url.UserPassword("admin", password).String() + "@": "3 of 3"} {
		resp, err := http.Get("http://" + login + c.network + "1:29644/")
		if err != nil {
			c.t.Fatal(err)
		}
		page, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if !strings.Contains(string(page), want) {
			c.t.Errorf("the console's overview lacks %q:\n%s", want, page)
		}
	}
}

func TestTheSecureSetUpOfTheTutorialWorks(t *testing.T) {
	t.Parallel()
	c := &secureCluster{shell: newShell(t), network: fmt.Sprintf("127.%d.%d.", 1+rand.N(250), rand.N(250))}
	c.env = append(c.env, "XDG_CONFIG_HOME="+t.TempDir())
	steps := c.steps("docs/first-cluster.md", "## Run it securely on three machines")
	if len(steps) != 3 {
		t.Fatalf("the test knows three steps, and the tutorial has %d", len(steps))
	}
	c.run(steps[0])
	for id := 1; id <= 3; id++ {
		c.startNode(id, steps[1])
	}
	c.awaitReady()
	if got := c.run(steps[2]); !strings.Contains(got, "\nhello\n") {
		t.Errorf("the record was not read:\n%s", got)
	}
	c.checkConsole()
	c.expectRefusal("millrace topic list --brokers "+c.network+"1:29092", "needs TLS")
	c.expectRefusal("millrace topic list --tls-ca secure/ca.pem --brokers "+c.network+"2:29092", "needs a login")
	for _, port := range []string{"29094", "29095"} {
		c.expectRefusal("millrace topic list --tls-ca secure/ca.pem --brokers "+c.network+"3:"+port, "needs a client certificate")
	}
	c.expectRefusal("millrace consume events --profile alice.properties", "permission denied")

	// The tasks of docs/security.md continue on the same cluster.
	c.env = append(c.env, "MILLRACE_PROFILE=secure/admin.properties")
	for _, heading := range []string{"### Give an application access", "### Use a client certificate", "### Renew certificates", "### Replace the authority"} {
		c.run(strings.Join(c.steps("docs/security.md", heading), ""))
	}
	c.run(c.steps("docs/security.md", "### Add a node")[0])
	c.startNode(4, steps[1])
	c.awaitReady()
	c.run("millrace cluster voter add 4; millrace topic list --brokers " + c.network + "4:29092")
	c.run(strings.Join(c.steps("docs/cli.md", "## Manage users, rights and quotas"), ""))
}

func TestSecurityCommandsWriteToStandardOutput(t *testing.T) {
	t.Parallel()
	newShell(t).run(`millrace security init 10.0.0.1 -o - >all.tar; test ! -e secure; tar xf all.tar
		test $(stat -c %a secure/ca.key) = 600
		for verb in "add-node 2 10.0.0.2" "add-client shop" "renew secure/node1/node.pem"; do
			millrace security $verb -o - | tar xO | grep -c "PRIVATE KEY"
		done
		test ! -e secure/node2; test ! -e secure/clients
		test "$(tar xOf all.tar secure/node1/node.pem)" = "$(cat secure/node1/node.pem)"`)
}
