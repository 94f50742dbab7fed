package reference

import (
	"strings"

	"millrace/tools/client/configtable"

	"github.com/spf13/cobra"
)

const configPageName = "millrace.properties"

// ManPages returns a page for each command and one for the config file, by their paths below a man directory.
func ManPages(root *cobra.Command, version string) map[string]string {
	pages := map[string]string{"man5/" + configPageName + ".5": configPage(version)}
	for _, cmd := range commands(root) {
		pages["man1/"+slug(cmd)+".1"] = commandPage(cmd, version)
	}
	return pages
}

func commandPage(cmd *cobra.Command, version string) string {
	p := newPage(slug(cmd), 1, version, cmd.Short)
	p.section("Synopsis")
	if cmd.HasAvailableSubCommands() {
		p.literal(cmd.CommandPath() + " COMMAND")
	}
	if !cmd.HasAvailableSubCommands() || cmd.HasParent() && len(options(cmd)) > 0 {
		p.literal(cmd.UseLine())
	}
	p.section("Description")
	p.text(description(cmd))
	if len(cmd.Aliases) > 0 {
		p.text("Aliases: " + strings.Join(cmd.Aliases, ", ") + ".")
	}
	if cmd.HasAvailableSubCommands() {
		p.section("Commands")
		for _, verb := range verbs(cmd) {
			p.item(verb.Name(), verb.Short+". See "+slug(verb)+"(1).")
		}
	}
	if options := options(cmd); len(options) > 0 {
		p.section("Options")
		for _, o := range options {
			p.item(o.syntax, o.usage)
		}
	}
	if cmd.Example != "" {
		p.section("Examples")
		p.literal(cmd.Example)
	}
	p.section("See also")
	if cmd.HasParent() {
		p.text(slug(cmd.Parent()) + "(1)")
	} else {
		p.text(configPageName + "(5)")
	}
	return p.String()
}

const configIntroduction = `The service reads /etc/millrace/millrace.properties when it starts. The file has the format and the config
names of Kafka's server.properties: one KEY=VALUE on each line, and comments that begin with #. Sizes and durations may
have a unit, as in 256MiB or 7d. Kafka's other configs are accepted, and have no effect.

A broker config whose update is "per broker" or "cluster-wide" can also be changed at run time, like topic and group
configs. See millrace-config-set(1).`

func configPage(version string) string {
	p := newPage(configPageName, 5, version, "Configuration of a Millrace node")
	p.section("Description")
	p.text(configIntroduction)
	for _, section := range configtable.All().Reference() {
		p.section(section.Title)
		for _, r := range section.Rows {
			// A long list needs spaces at which the line can break.
			facts := "Default: " + strings.ReplaceAll(r.Default, ",", ", ") + ". " + section.Column + ": " + r.Cell + "."
			p.item(r.Name, r.Doc, strings.ReplaceAll(facts, "`", ""))
		}
	}
	p.section("See also")
	p.text("millrace-serve(1)")
	return p.String()
}
