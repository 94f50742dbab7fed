package metatest

import "millrace/broker/base/config"

// FeatureConfigs stands in for the features in a test that must not import them. It sets the fields of config.Topic and
// config.Group that other packages read, and has none of the features' rules.
func FeatureConfigs() config.Extension {
	const expired = "errors.deadletterqueue.expired.enable"
	return config.Extension{
		Topic: config.Rows{Options: []*config.Option{
			{Name: config.ViewSource, Type: config.String, Unlisted: true},
			{Name: config.ViewFilter, Type: config.String, Unlisted: true},
			{Name: config.ConsumedGroups, Type: config.List, Unlisted: true},
			{Name: config.CopiedByConfig, Type: config.String, Unlisted: true},
			{Name: config.CopyEndingConfig, Type: config.Boolean, Default: "false", Unlisted: true},
		}},
		ResolveTopic: func(t *config.Topic, v config.Values, _ map[string]string) error {
			t.ViewSource, t.ConsumedGroups = v[config.ViewSource].(string), v[config.ConsumedGroups].([]string)
			t.CopiedBy, t.CopyEnding = v[config.CopiedByConfig].(string), v[config.CopyEndingConfig].(bool)
			t.FiltersFetches = t.ViewSource != "" || len(t.ConsumedGroups) > 0
			return nil
		},
		Group:        config.Rows{Options: []*config.Option{{Name: expired, Type: config.Boolean, Default: "false", Unlisted: true}}},
		ResolveGroup: func(g *config.Group, value func(string) any) { g.Share.DeadLetterExpired = value(expired).(bool) },
	}
}
