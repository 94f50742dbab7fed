package schemas

import (
	"fmt"
	"slices"

	"millrace/broker/feature/schema"
	"millrace/tools/web/console/ui"
)

type comparePage struct {
	Form    *ui.Form
	Changes changes
}

// changes is what differs between two schemas.
type changes struct {
	difference
	AddedReferences, RemovedReferences []schema.Reference
}

func changesOf(from, to schema.Definition) changes {
	without := func(all, omitted []schema.Reference) []schema.Reference {
		return slices.DeleteFunc(slices.Clone(all), func(r schema.Reference) bool { return slices.Contains(omitted, r) })
	}
	c := changes{diff(linesOf(from), linesOf(to)), without(to.References, from.References), without(from.References, to.References)}
	c.colour(to.Language())
	return c
}

// compare takes the versions from and to. The defaults are the newest one, and the one before to.
func compare(c call, s subject) (ui.Response, error) {
	to, err := s.version(c, "to", s.Newest())
	if err != nil {
		return nil, err
	}
	from, err := s.version(c, "from", s.previous(to.Version))
	if err != nil {
		return nil, err
	}
	form := ui.NewForm("from", fmt.Sprint(from.Version), "to", fmt.Sprint(to.Version))
	return s.page("Compare", "compare.html", 0, comparePage{form, changesOf(from.Definition, to.Definition)}), nil
}
