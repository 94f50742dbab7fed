package tiering

import (
	"fmt"
	"maps"
	"slices"

	"millrace/broker/feature/tier/tiers"
	"millrace/tools/client/display"
)

// KeyWarning is a risk that concerns the encryption, and what to do about it.
type KeyWarning struct{ Risk, Advice string }

func (w KeyWarning) String() string { return w.Risk + ". " + w.Advice }

// KeyWarnings compares the keys of the backups with those of the brokers and of the cluster.
func KeyWarnings(s tiers.Status) (all []KeyWarning) {
	byKey := map[string][]tiers.Backup{}
	for _, b := range s.Backups {
		byKey[b.Key] = append(byKey[b.Key], b)
	}
	if plain := byKey[""]; s.Key != "" && len(plain) > 0 {
		all = append(all, KeyWarning{
			"The store has unencrypted data for " + nameBackups(plain),
			"Make a new backup, and let the older ones expire or delete them with `millrace backup delete`.",
		})
	}
	delete(byKey, "")
	for _, n := range s.Nodes {
		answered := n.Problem == "" || n.Requests > 0
		for _, key := range slices.Sorted(maps.Keys(byKey)) {
			if answered && !slices.Contains(n.Keys, key) {
				all = append(all, KeyWarning{
					fmt.Sprintf("Broker %d lacks the key %s, so it cannot read %s", n.ID, key, nameBackups(byKey[key])),
					"Add that key as the last line of its remote.storage.key.file.",
				})
			}
		}
		if n.KeyFileExposed {
			all = append(all, KeyWarning{fmt.Sprintf("Every user on the machine of broker %d can read its remote.storage.key.file", n.ID), "Run `chmod o-r` on it."})
		}
	}
	return all
}

func nameBackups(backups []tiers.Backup) string {
	first, last := backups[0].Number, backups[len(backups)-1].Number
	if first == last {
		return fmt.Sprint("backup ", first)
	}
	return fmt.Sprintf("%s, from number %d to %d", display.Plural(len(backups), "backup"), first, last)
}

// KeyWarningLines returns the KeyWarnings, one line for each.
func KeyWarningLines(s tiers.Status) (lines []string) {
	for _, w := range KeyWarnings(s) {
		lines = append(lines, w.String())
	}
	return lines
}
