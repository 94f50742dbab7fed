package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/registry"
)

type schemaDeletion struct {
	Subject   string  `json:"subject"`
	Versions  []int32 `json:"versions"`
	Permanent bool    `json:"permanent"`
	Deleted   bool    `json:"deleted"`
}

func schemaDeleteCommand() *cobra.Command {
	var version int32
	var permanent bool
	cmd := &cobra.Command{
		Use:   "delete SUBJECT",
		Short: "Delete a subject or one of its versions",
		Long: "Delete a subject or one of its versions. The deletion is soft: the registry still finds the schemas by their IDs, so that records\n" +
			"stay readable. A version that another schema refers to cannot be deleted.",
		Example: "  millrace schema delete orders-value --version 3\n  millrace schema delete test-value --permanent --yes",
		Args:    arguments(1, 1),
		PreRunE: func(cmd *cobra.Command, _ []string) error { return checkVersionFlag(cmd, version) },
	}
	cmd.Flags().Int32Var(&version, "version", 0, "delete only the version with this `NUMBER`")
	cmd.Flags().BoolVar(&permanent, "permanent", false, "remove the schemas for good, so that their records can no longer be decoded")
	addConfirmFlags(cmd)
	return withRegistry(cmd, func(s schemaSession, args []string) error {
		d := schemaDeletion{Subject: args[0], Permanent: permanent, Deleted: !s.dryRun}
		if err := d.plan(s, version); err != nil {
			return err
		}
		what := namedIDs("version", d.Versions) + " of " + d.Subject
		if permanent {
			what += " permanently"
		}
		if s.dryRun || !s.yes {
			s.noteEach("%s", registry.Consequences(permanent))
		}
		return s.confirmAndDelete(d, what, "", func() error { return s.registry.Delete(s.ctx, d.Subject, version, permanent) })
	})
}

// plan sets the versions, and fails if another subject refers to one. version is 0 for all.
func (d *schemaDeletion) plan(s schemaSession, version int32) (err error) {
	d.Versions, err = s.registry.Versions(s.ctx, d.Subject, d.Permanent)
	if err == nil && version != 0 {
		if !slices.Contains(d.Versions, version) {
			err = &schemas.Error{Code: schemas.VersionNotFound}
		}
		d.Versions = []int32{version}
	}
	if err != nil {
		return s.explainMissing(d.Subject, err)
	}
	for _, version := range d.Versions {
		referrers, _, _ := s.registry.Referrers(s.ctx, d.Subject, version) // the registry checks this too, and names only IDs
		var names []string
		for _, r := range referrers {
			if r.Subject != d.Subject {
				names = append(names, fmt.Sprintf("version %d of %s", r.Version, r.Subject))
			}
		}
		if len(names) > 0 {
			return fmt.Errorf("version %d of %s is still referred to; first delete %s", version, d.Subject, strings.Join(names, ", "))
		}
	}
	return nil
}
