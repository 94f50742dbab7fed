package mirrors

import (
	"millrace/broker/base/config"
)

// Configs returns, for a config.Table, the topic configs by which mirrors keep clients from writing.
func Configs() config.Extension {
	return config.Extension{
		Name: "mirror",
		Topic: config.Rows{Options: topicRows,
			Harmless: []string{config.CopiedByConfig, config.CopyEndingConfig, config.ReadOnlyBy}},
		ResolveTopic: resolveTopic,
	}
}

var topicRows = []*config.Option{
	{Name: config.CopiedByConfig, Type: config.String, Default: "", Unlisted: true, NotCopied: true,
		Doc: "Set by the cluster while the topic is a copy that this mirror writes. Clients can only read it. Millrace only."},
	{Name: config.CopyEndingConfig, Type: config.Boolean, Default: "false", Unlisted: true, NotCopied: true,
		Doc: "Set by the cluster while the topic of a mirror is being made writable. Millrace only."},
	{Name: config.ReadOnlyBy, Type: config.List, Default: "", Unlisted: true, NotCopied: true,
		Doc: "The mirrors of other clusters whose promotion has taken the topic over. While there is one, the topic is read-only as " +
			"with read.only. Millrace only."},
}

func resolveTopic(t *config.Topic, v config.Values, _ map[string]string) error {
	t.CopiedBy, t.CopyEnding = v[config.CopiedByConfig].(string), v[config.CopyEndingConfig].(bool)
	t.ReadOnly = t.ReadOnly || len(v[config.ReadOnlyBy].([]string)) > 0
	return nil
}
