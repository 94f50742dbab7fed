package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// ReferenceSection is one table of docs/configuration.md and of the man page.
type ReferenceSection struct {
	Title  string
	Column string // the heading of ReferenceRow.Cell
	Rows   []ReferenceRow
}

// ReferenceRow describes one config. Literal values in Default and Cell are in backquotes.
type ReferenceRow struct{ Name, Default, Cell, Doc string }

// Reference describes the configs that have an effect.
func (t *Table) Reference() []ReferenceSection {
	section := func(title, column string, rows []*Option, include func(*Option) bool, cell func(*Option) string) ReferenceSection {
		s := ReferenceSection{Title: title, Column: column}
		for _, o := range sortedByName(rows) {
			if !o.Unused && include(o) {
				s.Rows = append(s.Rows, ReferenceRow{o.Name, shownDefault(o), cell(o), o.Doc})
			}
		}
		return s
	}
	isOwn := func(o *Option) bool { return strings.HasSuffix(o.Doc, " Millrace only.") }
	all := func(*Option) bool { return true }
	return []ReferenceSection{
		section("Broker configs that only Millrace has", "Update", t.Broker.Options, isOwn, updateMode),
		section("Broker configs shared with Kafka", "Update", t.Broker.Options, func(o *Option) bool { return !isOwn(o) }, updateMode),
		section("Topic configs", "Broker default", t.Topic.Options, all, brokerDefault),
		section("Group configs", "Broker default", t.Group.Options, all, brokerDefault),
	}
}

func brokerDefault(o *Option) string {
	if len(o.Synonyms) == 0 {
		return "none"
	}
	return "`" + o.Synonyms[0].Name + "`"
}

func updateMode(o *Option) string {
	switch {
	case o.Dynamic == ReadOnly || o.StartupOnly:
		return "restart"
	case o.Dynamic == ClusterWide:
		return "cluster-wide"
	}
	return "per broker"
}

// shownDefault returns a row's default and, for a size or a duration, the same value in the largest unit that divides it.
func shownDefault(o *Option) string {
	switch {
	case o.Null:
		return "not set"
	case o.Default == "":
		return "empty"
	case o.Default == maxInt, o.Default == maxLong, strings.HasSuffix(o.Default, "E308"):
		return "no limit"
	}
	shown := "`" + o.Default + "`"
	n, _ := strconv.ParseInt(o.Default, 10, 64)
	if m, ok := o.measure(); ok && n > 0 {
		for _, u := range slices.Backward(m.units) {
			if u.value > m.value && n*m.value%u.value == 0 {
				return fmt.Sprintf("%s (%d%s)", shown, n*m.value/u.value, u.suffix)
			}
		}
	}
	return shown
}
