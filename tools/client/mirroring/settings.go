package mirroring

import (
	"cmp"
	"strconv"
	"strings"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/client/display"
)

// Setting is a setting of a mirror as text. Its name is that of its flag.
type Setting struct{ Name, Value string }

// SettingRows returns all settings, always in the same order. The brokers know only the path of the credentials.
func SettingRows(s mirrors.Settings) []Setting {
	list := func(items []string, empty string) string { return cmp.Or(strings.Join(items, ","), empty) }
	throttle := "none"
	if s.ThrottleBytes > 0 {
		throttle = display.Size(s.ThrottleBytes).String() + "/s"
	}
	return []Setting{
		{"source", list(s.Source, "none")},
		{"source-config", cmp.Or(s.ConfigFile, "none")},
		{"topics", list(s.Topics.Include, "*")},
		{"exclude-topics", list(s.Topics.Exclude, "none")},
		{"groups", list(s.Groups.Include, "all (the default)")}, // only an explicit * lets ACLs reach this cluster's own groups
		{"exclude-groups", list(s.Groups.Exclude, "none")},
		{"throttle", throttle},
		{"no-acls", strconv.FormatBool(s.NoACLs)},
		{"no-quotas", strconv.FormatBool(s.NoQuotas)},
		{"skip-deleted", strconv.FormatBool(s.SkipDeleted)},
	}
}
