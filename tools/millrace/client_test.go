package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"millrace/broker/brokertest"
	"millrace/net/runtest"
)

// shell runs scripts in a directory in which bin/millrace, which is also in PATH, is the program under test.
type shell struct {
	t   *testing.T
	dir string
	env []string
}

func newShell(t *testing.T) *shell {
	runtest.SkipIfShort(t)
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	bin := filepath.Join(dir, "bin")
	if err := os.Mkdir(bin, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(program, filepath.Join(bin, "millrace")); err != nil {
		t.Fatal(err)
	}
	return &shell{t, dir, append(os.Environ(), "MILLRACE_TEST_PROGRAM=1", "PATH="+bin+":"+os.Getenv("PATH"))}
}

func shellWithBroker(t *testing.T) *shell {
	sh := newShell(t)
	sh.env = append(sh.env, "MILLRACE_BROKERS="+brokertest.Start(t, nil).Addr)
	return sh
}

// command returns a script that stops at its first failure. Cancel interrupts all its processes, as Ctrl-C does.
func (sh *shell) command(script string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(sh.t.Context(), 5*time.Minute) // a script may be a node that serves a whole test
	sh.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", script)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = sh.dir, sh.env, &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	return cmd
}

func (sh *shell) run(script string) string {
	sh.t.Helper()
	out, err := sh.command(script).CombinedOutput()
	if err != nil {
		sh.t.Fatalf("%s\n%v:\n%s", script, err, out)
	}
	return string(out)
}

// start starts a command and returns the lines of its standard output.
func (sh *shell) start(cmd *exec.Cmd) *bufio.Scanner {
	sh.t.Helper()
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		sh.t.Fatal(err)
	}
	return bufio.NewScanner(out)
}

// codeBlocks returns the fenced blocks in a language, from the given heading of a document on.
func codeBlocks(t *testing.T, path, heading, language string) (blocks []string) {
	t.Helper()
	document, err := os.ReadFile("../../" + path)
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(document), heading+"\n")
	for _, m := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, m[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no %s block under %q", path, language, heading)
	}
	return blocks
}

// makeCommand returns a script in which make has the repository's Makefile, and uses the existing program. The Makefile's
// schema registry is moved to schemaPort, and args are its variable ARGS.
func (sh *shell) makeCommand(script string, schemaPort int, args string) *exec.Cmd {
	makefile := strings.ReplaceAll(textOf(sh.t, "../../Makefile"), "8081", fmt.Sprint(schemaPort))
	if err := os.WriteFile(filepath.Join(sh.dir, "Makefile"), []byte(makefile), 0o600); err != nil {
		sh.t.Fatal(err)
	}
	cmd := sh.command(`make() { exec make -o build "$@"; }; ` + script)
	cmd.Env = append(slices.Clone(cmd.Env), "MAKEFLAGS=", "ARGS="+args) // MAKEFLAGS would have the ARGS of `make test`
	return cmd
}

func TestTheExamplesOfTheCommandLineDocumentWork(t *testing.T) {
	runtest.SkipUnlessLong(t)
	t.Parallel()
	sh := shellWithBroker(t)
	all := codeBlocks(t, "docs/cli.md", "# The command line", "sh")
	secured := codeBlocks(t, "docs/cli.md", "## Manage users, rights and quotas", "sh") // run with the tutorial's secure set-up
	for _, script := range all[:len(all)-len(secured)] {
		sh.run(script)
	}
}

func TestTheExamplesOfTheConsumingDocumentWork(t *testing.T) {
	t.Parallel()
	sh := shellWithBroker(t)
	for _, script := range codeBlocks(t, "docs/consuming.md", "# Consuming", "sh") {
		sh.run(script)
	}
}

func TestTheExamplesOfTheQuotaDocumentWork(t *testing.T) {
	t.Parallel()
	sh := shellWithBroker(t)
	for _, script := range codeBlocks(t, "docs/quotas.md", "# Quotas", "sh") {
		sh.run(script)
	}
}

func TestConsumeEndsQuietlyWhenItsPipeIsClosed(t *testing.T) {
	t.Parallel()
	sh := shellWithBroker(t)
	sh.run("millrace topic create events; seq 200000 | millrace produce events")
	if got := sh.run("millrace consume events --follow --group readers | head -1"); got != "1\n" {
		t.Errorf("got %q", got)
	}
	if got := sh.run("millrace group list"); !regexp.MustCompile(`readers +classic +Empty +0 `).MatchString(got) {
		t.Errorf("the consumer did not leave its group:\n%s", got)
	}
}

func TestCtrlCLosesNoCompleteLineAndCommitsWhatWasPrinted(t *testing.T) {
	t.Parallel()
	sh := shellWithBroker(t)
	sh.run("millrace topic create events")
	producer, consumer := sh.command("exec millrace produce events"), sh.command("exec millrace consume events --follow --group readers")
	input, err := producer.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	sh.start(producer)
	printed := sh.start(consumer)
	io.WriteString(input, "one\ntwo\nunfinis")
	for _, want := range []string{"one", "two"} {
		printed.Scan()
		if printed.Text() != want {
			t.Fatalf("got %q, want %q", printed.Text(), want)
		}
	}
	for cmd, want := range map[*exec.Cmd]int{producer: 130, consumer: 0} {
		cmd.Cancel()
		cmd.Wait()
		if cmd.ProcessState.ExitCode() != want {
			t.Errorf("%s: %v, want exit status %d", cmd, cmd.ProcessState, want)
		}
	}
	if got := sh.run("echo three | millrace produce events 2>/dev/null; millrace consume events --group readers"); got != "three\n" {
		t.Errorf("the group continues with %q", got)
	}
}

func TestTheVariablesOfClientsAreNoConfigs(t *testing.T) {
	props, err := (&settings{dev: true}).properties([]string{"MILLRACE_BROKERS=10.0.0.1:9092", "MILLRACE_PROFILE=prod", "MILLRACE_PASSWORD=secret"})
	if props["brokers"]+props["profile"]+props["password"] != "" || err != nil {
		t.Errorf("got %v, %v", props, err)
	}
}
