package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
	"millrace/tools/client/definitions"
)

func applyCommand() *cobra.Command {
	var o definitions.Options
	cmd := &cobra.Command{
		Use:   "apply FILE",
		Short: "Give the cluster the topics, queues, configs, schemas, ACLs and quotas of a YAML file",
		Long: "Create and change what a file defines; docs/cli.md has its format, and `millrace export` writes one. The file - is standard input.\n" +
			"All changes are validated first. The command asks before it deletes anything or can lose data, and may be repeated.",
		Example:           "  millrace apply cluster.yaml --dry-run\n  millrace apply cluster.yaml\n  millrace apply cluster.yaml --prune",
		Args:              arguments(1, 1),
		ValidArgsFunction: cobra.FixedCompletions([]string{"yaml", "yml"}, cobra.ShellCompDirectiveFilterFileExt),
	}
	only := addOnlyFlag(cmd)
	cmd.Flags().BoolVar(&o.Prune, "prune", false, "also delete what the file's sections do not name")
	cmd.Flags().BoolVar(&o.IgnoreReplicas, "ignore-replicas", false, "use the cluster's default number of replicas, as for a smaller test cluster")
	addFilterFlags(cmd)
	return online(cmd, func(s *session, args []string) error {
		sections, err := only()
		if err != nil {
			return err
		}
		plan, err := s.planFile(args[0], sections, o)
		if problems, ok := errors.AsType[definitions.Problems](err); ok {
			for _, p := range problems {
				s.notef("%s", p)
			}
			return fmt.Errorf("the file has %s; nothing was changed", plural(len(problems), "error"))
		} else if err != nil {
			return withoutAdvice(err, "nothing was changed")
		}
		return s.applyPlan(plan)
	})
}

func (s *session) planFile(path string, sections []string, o definitions.Options) (_ *definitions.Plan, err error) {
	var file *definitions.File
	if path == "-" {
		file, err = definitions.Parse("stdin", s.in)
	} else {
		file, err = definitions.Read(path)
	}
	if err != nil {
		return nil, err
	}
	file.Keep(sections)
	o.Force = s.force
	o.Caller = admin.FullPrincipal(s.connection.principal())
	return definitions.NewPlan(s.ctx, s.client, s.manage, file, o)
}

func (s *session) applyPlan(plan *definitions.Plan) error {
	out := s
	if s.json {
		out = s.onStandardError()
	}
	risky := 0
	for _, c := range plan.Changes {
		if c.Action == definitions.Delete || len(c.Losses) > 0 {
			risky++
		}
		out.printf("%s", c)
		out.printEach("  %s", c.Details)
		out.printEach("  LOSS: %s", c.Losses)
	}
	s.noteEach("Note: %s.", plan.Notes)
	if !s.dryRun && risky > 0 {
		if err := s.confirm(fmt.Sprintf("make %s, of which %d can delete or lose something", plural(len(plan.Changes), "change"), risky)); err != nil {
			return err
		}
	}
	if !s.dryRun {
		if err := plan.Apply(s.ctx, func(definitions.Change) {}); err != nil {
			return withoutAdvice(err, "that right could not be checked beforehand")
		}
	}
	return s.show(plan, func() {
		if len(plan.Changes) == 0 {
			s.printf("Nothing to change.")
		} else {
			s.printf("\n%s %s.", s.tense("Made", "make"), plural(len(plan.Changes), "change"))
		}
	})
}
