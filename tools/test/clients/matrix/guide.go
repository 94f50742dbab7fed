package matrix

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"millrace/tools/test/rig"
)

// examplesDir has the programs that docs/queues.md quotes.
const examplesDir = "docs/examples/queues"

// guideSettings only shorten the waits for an assignment.
var guideSettings = []string{
	"group.consumer.min.heartbeat.interval.ms=200", "group.consumer.heartbeat.interval.ms=200",
	"group.share.min.heartbeat.interval.ms=200", "group.share.heartbeat.interval.ms=200",
}

// guideLanguage says how to build and run the examples in one language.
type guideLanguage struct{ build, run []string }

// guide runs the examples of the guide to queues. Each language has a broker of its own, because they use the same topics.
func (m *matrix) guide(ctx context.Context) error {
	if m.cluster == nil {
		return nil
	}
	root := filepath.Join(m.options.clients, "..", "..", "..")
	guide, err := readGuide(root)
	if err != nil {
		return err
	}
	examples, err := guideExamples(guide)
	if err != nil {
		return err
	}
	cache, err := rig.ClientsDir()
	if err != nil {
		return err
	}
	// Without the other jars and their logging, a JVM starts much faster. install.sh has compiled the examples.
	classes := []string{filepath.Join(cache, "java")}
	for _, pattern := range []string{"kafka-clients-*.jar", "slf4j-api-*.jar"} {
		jars, _ := filepath.Glob(filepath.Join(cache, "kafka-lib", pattern)) // the pattern is valid
		classes = append(classes, jars...)
	}
	sources, program := filepath.Join(root, examplesDir), filepath.Join(m.dir, "queues")
	languages := map[string]guideLanguage{
		"java":            {run: []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", strings.Join(classes, ":"), "Queues"}},
		"confluent-kafka": {run: []string{filepath.Join(cache, "python", "bin", "python"), "-B", filepath.Join(sources, "queues.py")}},
		"franz-go":        {build: []string{"go", "build", "-C", sources, "-o", program}, run: []string{program}},
	}
	m.eachClient(func(c client) {
		if l, ok := languages[c.name]; ok {
			if err := m.runGuide(ctx, c, l, examples); err != nil {
				m.report.cell("guide with "+c.name, "", err)
			}
		}
	})
	return nil
}

func (m *matrix) runGuide(ctx context.Context, c client, l guideLanguage, examples []guideExample) error {
	if l.build != nil {
		if _, err := runCommand(ctx, l.build, nil); err != nil {
			return err
		}
	}
	binary, err := filepath.Abs(m.Binary)
	if err != nil {
		return err
	}
	dir := filepath.Join(m.dir, "guide-"+c.name)
	broker, err := rig.NewCluster(binary, dir, 1, guideSettings)
	if err != nil {
		return err
	}
	defer broker.Kill()
	if err := os.Symlink(binary, filepath.Join(dir, "millrace")); err != nil {
		return err
	}
	if err := broker.Start(ctx); err != nil {
		return err
	}
	env := []string{"env", "MILLRACE_BROKERS=" + broker.Bootstrap(), "PATH=" + dir + ":" + os.Getenv("PATH")}
	var running sync.WaitGroup
	for _, e := range examples {
		running.Go(func() { m.report.cell("guide with "+c.name, e.name, e.run(ctx, env, l.run)) })
	}
	running.Wait()
	return nil
}

// run does what a reader of the section does. env is the beginning of each command line.
func (e guideExample) run(ctx context.Context, env, program []string) error {
	shell := slices.Concat(env, []string{"bash", "-euo", "pipefail", "-c"})
	if _, err := runCommand(ctx, append(slices.Clone(shell), e.setUp), nil); err != nil {
		return err
	}
	output, err := runCommand(ctx, slices.Concat(env, program, []string{e.name}), nil)
	if err != nil {
		return err
	}
	if string(output) != e.output {
		return fmt.Errorf("printed %q, want %q", output, e.output)
	}
	_, err = runCommand(ctx, append(shell, e.followUp), nil)
	return err
}
