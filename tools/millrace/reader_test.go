package main

import (
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// A test that needs curl goes on from the README to the tutorials; see firsthour_test.go.
func TestTheReadmePrintsWhatItShows(t *testing.T) {
	t.Parallel()
	r := newReader(t)
	r.followReadme()
	r.run(`while [ -n "$(millrace consume emails)" ]; do sleep 0.1; done`) // the job is deleted
}

// reader enters the commands of the introductory pages, and expects the output that the pages show. Only the ports differ.
type reader struct {
	*shell
	addresses map[string]string // the free address that stands for each address of the pages
}

var (
	// pageStep matches a block of commands, and the block with their output if one follows.
	pageStep    = regexp.MustCompile("(?s)```sh\n(.*?)```(?:\n\n```text\n(.*?)```)?")
	pageAddress = regexp.MustCompile(`127\.0\.0\.1:\d+`)
	pageExport  = regexp.MustCompile(`(?m)^export (\S+)$`)
	onlyLooks   = regexp.MustCompile(`^((bin/)?millrace (queue list|queue dead|cluster status).*\n)+$`)
	// changingFigures matches a time, an age, and the two rates or counts at the end of a table's row.
	changingFigures = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:]{8}Z|\b(\d+m)?\d+s\b|(?m:\d+(\.\d+)? +\d+(\.\d+)?$)`)
	columnGap       = regexp.MustCompile(` +`)
)

// newReader returns a reader whose commands get a POSIX shell, and no other programs than millrace and the given ones.
func newReader(t *testing.T, programs ...string) *reader {
	r := &reader{newShell(t), map[string]string{}}
	r.run(`for program in sh ` + strings.Join(programs, " ") + `; do ln -s "$(type -P $program)" bin/; done`)
	r.env = append(r.env, "TZ=UTC", "MILLRACE_LOG_SLAB_BYTES=16MiB", r.withFreePorts("MILLRACE_BROKERS=127.0.0.1:9092"))
	return r
}

func (r *reader) withFreePorts(text string) string {
	return pageAddress.ReplaceAllStringFunc(text, func(address string) string {
		if r.addresses[address] == "" {
			r.addresses[address] = unusedAddress(r.t)
		}
		return r.addresses[address]
	})
}

func (r *reader) followReadme() {
	readme := textBefore(r.t, textOf(r.t, "../../README.md"), "## Performance")
	r.follow(readme)
	// The README shows no output for these commands, because they print whole screens.
	for _, c := range []struct{ command, testFlags, want string }{
		{"bin/millrace top", "--once", "healthy  1 broker, "},
		{"bin/millrace bench", "--max-bytes 200KiB --partitions 2 -o -", "produce limit: "},
	} {
		if !strings.Contains(readme, "`"+c.command+"`") {
			r.t.Errorf("the README does not show %s", c.command)
		}
		if got := r.run(c.command + " " + c.testFlags); !strings.Contains(got, c.want) {
			r.t.Errorf("%s prints no %q:\n%.2000s", c.command, c.want, got)
		}
	}
}

func textBefore(t *testing.T, page, heading string) string {
	text, _, found := strings.Cut(page, "\n"+heading+"\n")
	if !found {
		t.Fatalf("the page has no heading %q", heading)
	}
	return text
}

// follow runs a page's blocks of commands in order. A block must either start nodes, or be followed by its output.
func (r *reader) follow(page string) {
	steps := pageStep.FindAllStringSubmatch(page, -1)
	if len(steps) == 0 {
		r.t.Fatal("the page has no commands")
	}
	for _, step := range steps {
		script, output := r.withFreePorts(step[1]), r.withFreePorts(step[2])
		switch {
		case script == "make run\n":
			registry := netip.MustParseAddrPort(unusedAddress(r.t))
			r.startNode(r.makeCommand(script, int(registry.Port()), r.withFreePorts("--listen 127.0.0.1:9092 --http 127.0.0.1:9644")))
		case strings.HasPrefix(script, "bin/millrace serve "):
			for line := range strings.Lines(script) {
				r.startNode(r.command("exec " + line))
			}
		case output == "":
			r.t.Fatalf("the page shows no output for\n%s", script)
		default:
			r.expect(script, output)
		}
	}
}

// startNode returns when the node says that it is ready. The node runs until the test ends.
func (r *reader) startNode(node *exec.Cmd) {
	var log strings.Builder
	node.Stderr = &log
	node.Cancel = func() error { return syscall.Kill(-node.Process.Pid, syscall.SIGKILL) }
	banner := r.start(node)
	r.t.Cleanup(func() {
		node.Wait()
		if r.t.Failed() {
			r.t.Logf("the log of %s:\n%s", node, &log)
		}
	})
	for !strings.Contains(banner.Text(), ", ready in ") {
		if !banner.Scan() {
			r.t.Fatalf("%s did not start", node)
		}
	}
}

func (r *reader) expect(script, output string) {
	if err := os.WriteFile(filepath.Join(r.dir, "step.sh"), []byte(script), 0o600); err != nil {
		r.t.Fatal(err)
	}
	// The test is faster than a person. For example, the broker writes a dead letter after it has answered the worker.
	mayRepeat, deadline := onlyLooks.MatchString(script), time.Now().Add(time.Minute)
	for {
		got, err := r.command("PATH=$PWD/bin sh -e step.sh").CombinedOutput()
		if err == nil && isShownAs(string(got), output) {
			break
		}
		if !mayRepeat || time.Now().After(deadline) {
			r.t.Fatalf("%sprinted (error: %v)\n%sand the page has\n%s", script, err, got, output)
		}
	}
	for _, export := range pageExport.FindAllStringSubmatch(script, -1) {
		r.env = append(r.env, export[1])
	}
}

// isShownAs reports whether a page's block shows the output. In the block, the line "..." stands for any lines.
func isShownAs(output, block string) bool {
	normalize := func(s string) string { return columnGap.ReplaceAllString(changingFigures.ReplaceAllString(s, ""), " ") }
	pattern := strings.ReplaceAll(regexp.QuoteMeta(normalize(block)), regexp.QuoteMeta("...\n"), `(.*\n)*`)
	return regexp.MustCompile("^" + pattern + "$").MatchString(normalize(output))
}
