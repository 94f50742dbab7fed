package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/registry"
)

func schemaCommand() *cobra.Command {
	return parent("schema", "Register, check, show and delete schemas",
		"  millrace schema register orders-value order.avsc\n  millrace schema check orders-value order.avsc",
		schemaListCommand(),
		schemaGetCommand(),
		schemaRegisterCommand(),
		schemaCheckCommand(),
		schemaDeleteCommand(),
		schemaCompatibilityCommand(),
		schemaModeCommand(),
	)
}

// schemaSession is one run of a verb that talks to a schema registry.
type schemaSession struct {
	*session
	registry registry.Client
}

// withRegistry is online for such a verb. With an external registry it needs no broker.
func withRegistry(cmd *cobra.Command, verb func(s schemaSession, args []string) error) *cobra.Command {
	addRegistryFlag(cmd)
	run := func(s *session, args []string) error {
		transport, err := s.registry()
		if err != nil {
			return err
		}
		return verb(schemaSession{s, registry.Client{Transport: transport}}, args)
	}
	if cmd.ValidArgsFunction == nil {
		cmd.ValidArgsFunction = complete(1, (*session).subjectNames)
	}
	throughBroker := online(cmd, run).RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		s := newSession(cmd.Context(), cmd)
		if s.registryURL == "" {
			return throughBroker(cmd, args)
		}
		if err := refuseEmptyFlags(cmd); err != nil {
			return err
		}
		return run(s, args)
	}
	return cmd
}

// subjectNames is for suggestions, so it returns nothing after an error.
func (s *session) subjectNames() (names []string) {
	if transport, err := s.registry(); err == nil {
		names, _ = registry.Client{Transport: transport}.Subjects(s.ctx, false)
	}
	return names
}

// explainMissing adds the next step to the error for a subject or a version that does not exist.
func (s schemaSession) explainMissing(subject string, err error) error {
	if !registry.Refused(err, schemas.SubjectNotFound, schemas.VersionNotFound) {
		return err
	}
	if versions, _ := s.registry.Versions(s.ctx, subject, false); len(versions) > 0 {
		return fmt.Errorf("subject %s has no such version; it has %s", subject, namedIDs("version", versions))
	}
	if versions, _ := s.registry.Versions(s.ctx, subject, true); len(versions) > 0 {
		return fmt.Errorf("subject %s is deleted; see `millrace schema list --deleted`", subject)
	}
	names, _ := s.registry.Subjects(s.ctx, false)
	return unknown("subject", subject, names, "list the subjects with `millrace schema list`")
}

// checkVersionFlag refuses a --version that the registry would take for the latest one, or for all.
func checkVersionFlag(cmd *cobra.Command, version int32) error {
	if cmd.Flags().Changed("version") && version < 1 {
		return errors.New("--version must be 1 or more")
	}
	return nil
}

// listedSchema is a version without its text.
type listedSchema struct {
	registry.Place
	ID      int32  `json:"id"`
	Type    string `json:"type"`
	Deleted bool   `json:"deleted,omitempty"`
}

func newListedSchema(v schemas.Version) listedSchema {
	return listedSchema{registry.Place{Subject: v.Subject, Version: v.Version}, v.ID, string(v.Language()), v.Deleted}
}

func (s *session) printSchemas(all []listedSchema) {
	headings := []any{"SUBJECT", "VERSION", "ID", "TYPE"}
	if slices.ContainsFunc(all, func(v listedSchema) bool { return v.Deleted }) {
		headings = append(headings, "DELETED")
	}
	for table, v := range tableOf(s, all, headings...) {
		deleted := ""
		if v.Deleted {
			deleted = "yes"
		}
		table.row([]any{v.Subject, v.Version, v.ID, v.Type, deleted}[:len(headings)]...)
	}
}

// schemasOfTopic returns the latest versions of a topic's subjects. It ignores errors, because most are from clusters without a registry.
func (s *session) schemasOfTopic(topic string) (found []listedSchema) {
	s, cancel := s.briefly()
	defer cancel()
	transport, err := s.registry()
	if err != nil {
		return nil
	}
	for _, subject := range []string{topic + "-key", topic + "-value"} {
		if v, err := (registry.Client{Transport: transport}).Version(s.ctx, subject, registry.Latest); err == nil {
			found = append(found, newListedSchema(v))
		}
	}
	return found
}
