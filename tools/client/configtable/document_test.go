package configtable

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"millrace/broker/base/config"
)

var update = flag.Bool("update", false, "rewrite the generated part of docs/configuration.md")

const (
	documentPath = "../../../docs/configuration.md"
	// Everything after this line of the document is generated.
	generatedMarker = "<!-- Generated. To update: go test ./tools/client/configtable -run TestConfigurationDocument -update -->\n"
)

func TestConfigurationDocumentIsUpToDate(t *testing.T) {
	document, err := os.ReadFile(documentPath)
	if err != nil {
		t.Fatal(err)
	}
	prose, got, ok := strings.Cut(string(document), generatedMarker)
	if !ok {
		t.Fatalf("%s lacks the line %s", documentPath, generatedMarker)
	}
	switch want := referenceTables(); {
	case *update:
		if err := os.WriteFile(documentPath, []byte(prose+generatedMarker+want), 0o644); err != nil {
			t.Fatal(err)
		}
	case got != want:
		t.Error("docs/configuration.md is stale; run: go test ./tools/client/configtable -run TestConfigurationDocument -update")
	}
}

// referenceTables renders the config table as Markdown.
func referenceTables() string {
	var w strings.Builder
	for _, section := range table.Reference() {
		fmt.Fprintf(&w, "\n## %s\n\n| Name | Default | %s | Description |\n|---|---|---|---|\n", section.Title, section.Column)
		for _, r := range section.Rows {
			fmt.Fprintf(&w, "| `%s` | %s | %s | %s |\n", r.Name, r.Default, r.Cell, strings.ReplaceAll(r.Doc, "__", `\_\_`))
		}
	}

	w.WriteString("\n## Kafka configs without effect\n\nMillrace accepts every other config of Kafka 4.4, within the limits of " +
		"[Security configs](#security-configs).\n")
	for _, scope := range []struct {
		name string
		rows []*config.Option
	}{{"Topic", table.Topic.Options}, {"Group", table.Group.Options}, {"Broker", table.Broker.Options}} {
		fmt.Fprintf(&w, "\n<details><summary>%s configs</summary>\n\n", scope.name)
		for _, o := range slices.SortedFunc(slices.Values(scope.rows),
			func(a, b *config.Option) int { return strings.Compare(a.Name, b.Name) }) {
			if o.Unused {
				fmt.Fprintf(&w, "`%s`\n", o.Name)
			}
		}
		w.WriteString("\n</details>\n")
	}
	return w.String()
}
