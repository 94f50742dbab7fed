package mirror

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

const (
	guideFile = "docs/moving-from-kafka.md"
	// The guide's examples, which the scenarios replace.
	guideSource    = "kafka-1:9093"
	guideConfig    = "/etc/millrace/kafka.properties"
	guideAuthority = "/etc/millrace/kafka-ca.pem"
	guidePassword  = "PASSWORD"
)

var codeBlock = regexp.MustCompile("(?s)```(\\w+)\n(.*?)```")

// guideLines returns the lines with a prefix in the code blocks of a language under a heading of the guide.
func guideLines(heading, language, prefix string) (lines []string, err error) {
	guide, err := os.ReadFile(guideFile)
	if err != nil {
		return nil, err
	}
	_, section, _ := strings.Cut(string(guide), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	for _, block := range codeBlock.FindAllStringSubmatch(section, -1) {
		for line := range strings.Lines(strings.ReplaceAll(block[2], "\\\n", "")) {
			if line = strings.Join(strings.Fields(line), " "); block[1] == language && line != "" && strings.HasPrefix(line, prefix) {
				lines = append(lines, line)
			}
		}
	}
	if len(lines) == 0 {
		return nil, fmt.Errorf("%s has no line that begins with %q under %q", guideFile, prefix, heading)
	}
	return lines, nil
}

// guideCommands returns a step that runs those commands under a heading that have one of the verbs, in the guide's order. A new
// mirror copies the scenario's topics from source, with the file at configPath.
func (t *trial) guideCommands(heading, source string, verbs ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		lines, err := guideLines(heading, "sh", "millrace mirror ")
		if err != nil {
			return err
		}
		for _, verb := range verbs {
			if !strings.Contains(strings.Join(lines, "\n"), "millrace mirror "+verb+" ") {
				return fmt.Errorf("%s has no command %s under %q", guideFile, verb, heading)
			}
		}
		var commands []func(context.Context) error
		for _, line := range lines {
			verb := strings.Fields(line)[2]
			if verb == "create" {
				line = strings.NewReplacer(guideSource, source, guideConfig, t.configPath()).Replace(line) + t.filters()
			}
			if slices.Contains(verbs, verb) {
				commands = append(commands, t.command(line))
			}
		}
		return steps(ctx, commands...)
	}
}

func (t *trial) configPath() string { return t.path("kafka.properties") }

// The guide's headings.
const (
	procedure = "Move a running cluster"
	rights    = "Rights on Kafka"
	wayBack   = "Return to the Kafka cluster"
)
