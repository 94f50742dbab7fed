package cli

import (
	"slices"

	"millrace/broker/base/config"
	"millrace/broker/feature/tier/tiers"
	"millrace/tools/client/admin"
	"millrace/tools/client/tiering"
)

var localRetentions = []string{"local.retention.ms", "local.retention.bytes"}

// warnOfTierConfigs notes why the assignments that a topic has just been given may not do what they were meant to. It ignores
// errors, because the caller may lack the rights to look.
func (s *session) warnOfTierConfigs(topic string, assignments []string) {
	values, _ := parseTopicConfigs(topic, assignments)
	enables := values[config.RemoteStorageEnable] == "true"
	// -2 is the whole retention, and -1 no limit.
	limitsDisk := func(name string) bool { return !slices.Contains([]string{"", "-1", "-2"}, values[name]) }
	limit := slices.IndexFunc(localRetentions, limitsDisk)
	if !enables && limit < 0 {
		return
	}
	s, cancel := s.briefly()
	defer cancel()
	stored, _ := s.manage.Configs(s.ctx, admin.Scope{Topic: topic})
	for _, c := range stored {
		if _, changed := values[c.Name]; !changed && c.Value != nil { // the broker that answers may not have the changes yet
			values[c.Name] = *c.Value
		}
	}
	switch {
	case values[config.RemoteStorageEnable] == "false":
		s.notef("WARNING: %s has no effect, because topic %s is not tiered. To tier it, set %s=true.",
			localRetentions[limit], topic, config.RemoteStorageEnable)
	case len(stored) > 0 && !slices.ContainsFunc(localRetentions, limitsDisk):
		s.notef("WARNING: topic %s also keeps all its records on the disks, so tiering saves no space. Set local.retention.ms or local.retention.bytes.", topic)
	}
	if enables {
		status, _ := request(s, tiering.Status, tiers.Query{Probe: true})
		s.noteList("WARNING: remote storage has problems, and the disks keep all records that cannot be uploaded:", tiering.Problems(status))
	}
}
