//go:build long

package main

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"millrace/net/runtest"
)

func TestTheLogLevelChangesOnRunningNodes(t *testing.T) {
	t.Parallel()
	c := &secureCluster{shell: newShell(t), network: fmt.Sprintf("127.%d.%d.", 1+rand.N(250), rand.N(250))}
	controller, broker := c.network+"9:29093", c.network+"1:29092"
	c.env = append(c.env, "XDG_CONFIG_HOME="+t.TempDir(), "XDG_STATE_HOME="+t.TempDir(), "MILLRACE_LOG_SLAB_BYTES=16777216")
	serve := func(id int, role, listener string) (stop func()) {
		node := c.command(fmt.Sprintf("exec millrace serve --log-level error --data-dir data%[1]d --http %[2]s%[1]d:29644 --set node.id=%[1]d "+
			"--set process.roles=%[3]s --set listeners=%[4]s --set controller.listener.names=CONTROLLER --set controller.quorum.voters=9@%[5]s "+
			"--set audit.log.file=$PWD/audit%[1]d 2>log%[1]d", id, c.network, role, listener, controller))
		node.Cancel = func() error { return node.Process.Kill() }
		c.started = append(c.started, c.start(node))
		t.Cleanup(func() { node.Wait() })
		return func() { node.Process.Kill() }
	}
	awaitLine := func(file, pattern string) {
		t.Helper()
		runtest.Until(t, time.Minute, file+" has "+pattern, func() bool { return c.command("grep '"+pattern+"' "+file).Run() == nil })
	}
	stopController := serve(9, "controller", "CONTROLLER://"+controller)
	serve(1, "broker", "PLAINTEXT://"+broker)
	c.awaitReady()
	c.env = append(c.env, "MILLRACE_BROKERS="+broker)

	c.expectOutput("millrace cluster log-level", "error")
	c.expectOutput("millrace cluster log-level --node 9 --controller "+controller, "error")
	c.run("millrace topic create quiet; millrace cluster log-level debug --node 9 --controller " + controller + "; millrace topic create loud")
	awaitLine("log9", "loud")
	if log := c.run("cat log9"); strings.Contains(log, "topic=quiet") || !strings.Contains(log, `"changed the log level" from=ERROR to=DEBUG`) {
		t.Errorf("the controller has logged:\n%s", log)
	}
	c.expectOutput("millrace cluster log-level --node 1", "error")
	c.expectRefusal("millrace cluster log-level loud", "not a supported log level")
	c.expectRefusal("millrace cluster log-level info --node 9", "add --controller")
	c.expectRefusal("millrace cluster log-level info --node 1 --controller "+controller, "Expected 9")

	stopController()
	c.run("millrace cluster log-level info")
	awaitLine("log1", "to=INFO")
	awaitLine("audit1", "root=INFO")
}
