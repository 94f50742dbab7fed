package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
	"millrace/tools/client/configtable"
)

func configCommand() *cobra.Command {
	return parent("config", "Read and change the configs of the cluster, a broker, a topic or a group",
		"  millrace config get log.retention.ms\n  millrace config set log.retention.ms=30d",
		configGetCommand(),
		configSetCommand(),
	)
}

func addScopeFlags(cmd *cobra.Command, c *admin.Scope) {
	cmd.Flags().StringVarP(&c.Topic, "topic", "t", "", "the configs of this `TOPIC`")
	cmd.Flags().StringVar(&c.Broker, "node", "", "the configs of the broker with this `ID`")
	cmd.Flags().StringVarP(&c.Group, "group", "g", "", "the configs of this `GROUP`, which need not exist yet")
	cmd.Flags().StringVar(&c.ClientMetrics, "client-metrics", "", "the configs of the subscription to client metrics with this `NAME`")
	addControllerFlag(cmd)
	cmd.MarkFlagsMutuallyExclusive("topic", "group", "node", "client-metrics")
	cmd.MarkFlagsMutuallyExclusive("topic", "group", controllerFlag)
	completeFlag(cmd, "group", (*session).groupNames)
	completeFlag(cmd, "topic", (*session).topicNames)
}

// configs returns all configs of a scope, and suggests another name for an unknown topic.
func (s *session) configs(scope admin.Scope) ([]admin.Config, error) {
	if scope.Topic != "" {
		if _, err := s.topic(scope.Topic); err != nil {
			return nil, err
		}
	}
	return s.manage.Configs(s.ctx, scope)
}

// findConfig returns the named config among a scope's values. Brokers do not list some configs until they are set.
func findConfig(c admin.Scope, values []admin.Config, name string) (admin.Config, error) {
	if i := slices.IndexFunc(values, func(v admin.Config) bool { return v.Name == name }); i >= 0 {
		return values[i], nil
	}
	if o := c.Option(name); o != nil {
		v := admin.Config{Name: name, Source: admin.SourceDefault, Text: o.WithUnit(o.Default)}
		if !o.Null {
			v.Value = &o.Default
		}
		return v, nil
	}
	if c.Topic != "" {
		return admin.Config{}, unknown("topic config", name, configNames(values), "list them with `millrace config get --all --topic "+c.Topic+"`")
	}
	if c.Group != "" {
		return admin.Config{}, unknown("group config", name, configNames(values), "list them with `millrace config get --all --group "+c.Group+"`")
	}
	if c.ClientMetrics != "" {
		return admin.Config{}, unknown("config of client metrics", name, configNames(values), "use metrics, interval.ms or match")
	}
	if configtable.All().GroupOption(name) != nil {
		return admin.Config{}, fmt.Errorf("%s is a group config; add --group", name)
	}
	if o := configtable.All().TopicOption(name); o != nil {
		if len(o.Synonyms) > 0 {
			return admin.Config{}, fmt.Errorf("%s is a topic config; add --topic, or use %s for the default of all topics", name, o.Synonyms[0].Name)
		}
		return admin.Config{}, fmt.Errorf("%s is a topic config; add --topic", name)
	}
	return admin.Config{}, unknown("broker config", name, configNames(values), "list them with `millrace config get --all`")
}

// warnIfUnused notes that a config is accepted only for compatibility with Kafka.
func (s *session) warnIfUnused(scope admin.Scope, name string) {
	if o := scope.Option(name); o != nil && o.Unused {
		s.notef("WARNING: %s has no effect in Millrace.", name)
	}
}

// parseTopicConfigs returns the values of KEY=VALUE assignments by their keys.
func parseTopicConfigs(topic string, assignments []string) (map[string]string, error) {
	changes, err := admin.Scope{Topic: topic}.ParseChanges(assignments, nil)
	values := map[string]string{}
	for _, c := range changes {
		values[c.Name] = *c.Value
	}
	return values, err
}

func configNames(values []admin.Config) []string {
	return convert(values, func(v admin.Config) string { return v.Name })
}

// completeConfigNames completes the config names of the scope that the flags select.
func completeConfigNames(c *admin.Scope) cobra.CompletionFunc {
	return complete(unlimited, func(s *session) []string {
		values, _ := s.configs(*c) // there is nothing to offer after an error
		return configNames(values)
	})
}

func printConfigs(s *session, values []admin.Config) {
	for t, v := range tableOf(s, values, "CONFIG", "SOURCE", "VALUE") { // the value is last, because a few are very long
		t.row(v.Name, v.Source, v.Text)
	}
}
