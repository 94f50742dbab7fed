package main

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"millrace/broker"
	"millrace/broker/base/config"
	"millrace/broker/brokertest"
	"millrace/broker/feature/schema/schemaconfig"
	"millrace/net/certs/certstest"
	"millrace/tools/web"
)

// upcomingVersion is the version whose lists -update writes. Raise it after a release, so that the released lists never change.
const upcomingVersion = "1.3"

// docs/compatibility.md promises that these names stay.
func TestNoNameOfAReleasedVersionHasDisappeared(t *testing.T) {
	t.Parallel()
	const versions = "../test/compatibility/testdata"
	ca := certstest.New(t)
	n := brokertest.StartWeb(t, web.Applications(), map[string]string{ // some metrics exist only with these features
		"http.listen": "127.0.0.1:0", "listeners": "PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0",
		schemaconfig.RegistryListener: "127.0.0.1:0",
		"ssl.keystore.location":       ca.Node("node").File, "ssl.truststore.location": ca.File, "remote.storage.url": "file://" + t.TempDir(),
		"authorizer.class.name": config.StandardAuthorizer, "super.users": "User:ANONYMOUS", "audit.log.file": filepath.Join(t.TempDir(), "audit"),
	})
	current := map[string][]string{
		"configs": configNames(), "commands": commandNames(rootCommand(), "millrace"), "routes": routeNames(t, n), "metrics": metricNames(t, n),
	}
	for kind, names := range current {
		slices.Sort(names)
		if *update {
			text := strings.Join(slices.Compact(slices.Clone(names)), "\n") + "\n"
			if err := os.WriteFile(filepath.Join(versions, upcomingVersion, "names", kind+".txt"), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		lists, err := filepath.Glob(filepath.Join(versions, "*", "names", kind+".txt"))
		if err != nil || len(lists) == 0 {
			t.Fatalf("no list of %s: %v", kind, err)
		}
		for _, list := range lists {
			for line := range strings.Lines(textOf(t, list)) {
				if name := strings.TrimSpace(line); !slices.Contains(names, name) {
					t.Errorf("%s: %q has disappeared", list, name)
				}
			}
		}
	}
}

func textOf(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// configNames returns lines such as "topic retention.ms".
func configNames() (names []string) {
	// The reference of 1.0 lists these. They have no effect, but must stay accepted.
	for kind, rows := range map[string][]*config.Option{
		"topic": {broker.Configs().TopicOption("flush.ms")},
		"group": {broker.Configs().GroupOption("streams.num.warmup.replicas")},
		"broker": {
			broker.Configs().BrokerOption("log.flush.interval.ms"), broker.Configs().BrokerOption("log.flush.scheduler.interval.ms"),
			broker.Configs().BrokerOption("group.streams.num.warmup.replicas"),
			broker.Configs().BrokerOption("group.streams.max.warmup.replicas"),
		},
	} {
		for _, o := range rows {
			names = append(names, kind+" "+o.Name)
		}
	}
	for _, section := range broker.Configs().Reference() {
		for _, row := range section.Rows {
			names = append(names, strings.ToLower(strings.Fields(section.Title)[0])+" "+row.Name)
		}
	}
	return names
}

// commandNames returns a line for the command, for each of its flags and for each alias, and the same for its subcommands.
func commandNames(cmd *cobra.Command, path string) []string {
	names := []string{path}
	for _, flags := range []*pflag.FlagSet{cmd.LocalFlags(), cmd.InheritedFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			names = append(names, path+" --"+f.Name)
			if f.Shorthand != "" {
				names = append(names, path+" -"+f.Shorthand)
			}
		})
	}
	for _, verb := range cmd.Commands() {
		for _, alias := range verb.Aliases {
			names = append(names, path+" "+alias)
		}
		if !verb.Hidden || verb.Deprecated != "" {
			names = append(names, commandNames(verb, path+" "+verb.Name())...)
		}
	}
	return names
}

// routeNames returns lines such as "GET /v1/topics". A test of package api keeps its description equal to its routes.
func routeNames(t *testing.T, n *brokertest.Node) (names []string) {
	for _, path := range []string{"/healthz", "/readyz", "/metrics", "/metrics/partitions", "/v1/topics"} {
		resp, err := http.Get("http://" + n.Report().HTTP + path)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusNotFound {
			names = append(names, "GET "+path)
		}
	}
	path, pathOrMethod := "", regexp.MustCompile(`(?m)^(?:  (/\S+)|    (get|put|post|delete|patch)):$`)
	for _, m := range pathOrMethod.FindAllStringSubmatch(textOf(t, "../web/api/openapi.yaml"), -1) {
		if m[1] != "" {
			path = m[1]
		} else {
			names = append(names, strings.ToUpper(m[2])+" "+path)
		}
	}
	for _, m := range regexp.MustCompile(`\bon\("([A-Z]+ /[^"]*)"`).FindAllStringSubmatch(textOf(t, "../../broker/feature/schema/registry/routes.go"), -1) {
		names = append(names, "registry "+m[1])
	}
	return names
}

// metricNames returns a line for each metric, and one for each of its labels. Those of the HTTP server need an earlier request.
func metricNames(t *testing.T, n *brokertest.Node) (names []string) {
	for _, m := range n.Metrics() {
		names = append(names, "millrace_"+m.Name)
		for _, label := range m.Labels {
			names = append(names, "millrace_"+m.Name+"{"+label+"}")
		}
	}
	for _, m := range regexp.MustCompile(`# TYPE (millrace_http_\w+)`).FindAllStringSubmatch(scrape(t, n, "/metrics"), -1) {
		names = append(names, m[1])
	}
	return names
}
