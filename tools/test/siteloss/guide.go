package siteloss

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

const (
	guidePath = "docs/disaster-recovery.md"
	// The drill's mirror copies the topics and groups that have this prefix.
	mirrorName = "drill"
	prefix     = "drill."
)

var (
	drillCommand = regexp.MustCompile(`(?m)^ *millrace ((?:mirror )?\w+).*$`)
	brokersFlag  = regexp.MustCompile(`--brokers \S+`)
	sourceFlag   = regexp.MustCompile(`--source \S+`)
)

// drill has the command lines of the guide's drill, without the program, by their verbs.
type drill map[string]string

func readDrill() (drill, error) {
	guide, err := os.ReadFile(guidePath)
	if err != nil {
		return nil, err
	}
	_, section, _ := strings.Cut(string(guide), "\n## Run a drill\n")
	section, _, _ = strings.Cut(section, "\n## ")
	d := drill{}
	for _, match := range drillCommand.FindAllStringSubmatch(section, -1) {
		d[match[1]] = strings.TrimPrefix(strings.TrimSpace(match[0]), "millrace ")
	}
	return d, nil
}

// command runs the drill's command with a verb against one site. The other site is its source.
func (t *trial) command(ctx context.Context, verb string, on *site) error {
	line, ok := t.drill[verb]
	if !ok {
		return fmt.Errorf("the drill in %s has no `millrace %s`", guidePath, verb)
	}
	return t.cli(ctx, line, on)
}

func (t *trial) cli(ctx context.Context, line string, on *site) error {
	line = brokersFlag.ReplaceAllString(line, "--brokers "+on.Bootstrap())
	line = sourceFlag.ReplaceAllString(line, "--source "+on.other.Bootstrap())
	output, err := exec.CommandContext(ctx, "sh", "-c", `exec "$0" `+line, t.Binary).CombinedOutput()
	t.commandLog.Printf("site %s: millrace %s: %v\n%s\n", on.name, line, err, output)
	if err != nil {
		return fmt.Errorf("millrace %s: %w: %s", line, err, output)
	}
	return nil
}
