package cli

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/schemas"
	"millrace/net/textfile"
	"millrace/tools/client/registry"
)

// schemaFile has the flags of a verb that reads a schema from a file.
type schemaFile struct {
	language   string
	references []string
	normalize  bool
}

const schemaFileHelp = "The extension of FILE gives the type: .avsc is Avro, .proto is Protobuf, and .json is JSON Schema. The file - is standard input.\n" +
	"Without --reference, a schema that needs references gets those of the subject's latest version."

// schemaTypes has the values of --type, and the extensions of files.
var schemaTypes = map[string]schema.Type{
	"avro": schema.Avro, "protobuf": schema.Protobuf, "json": schema.JSON,
	".avsc": schema.Avro, ".avro": schema.Avro, ".proto": schema.Protobuf, ".json": schema.JSON,
}

func (f *schemaFile) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.language, "type", "", "the `TYPE` of the schema: avro, protobuf or json (default by the extension)")
	cmd.Flags().StringArrayVar(&f.references, "reference", nil,
		"a type, import or URL that the schema uses, as `NAME=SUBJECT[:VERSION]`; the default version is the latest (repeatable)")
	cmd.Flags().BoolVar(&f.normalize, "normalize", false, "sort whatever has no order, so that equivalent schemas get the same ID")
	offerValues(cmd, "type", "avro", "protobuf", "json")
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 1 {
			return nil, cobra.ShellCompDirectiveDefault
		}
		return complete(1, (*session).subjectNames)(cmd, args, word)
	}
}

func (f *schemaFile) read(s schemaSession, path string) (d schema.Definition, err error) {
	d.Type = schemaTypes[strings.ToLower(cmp.Or(f.language, filepath.Ext(path)))]
	if d.Type == "" {
		return d, fmt.Errorf("the type of %s is unknown; give --type avro, protobuf or json", path)
	}
	if d.References, err = registry.ParseReferences(f.references); err != nil {
		return d, err
	}
	if d.Text, err = readSchemaText(s.in, path); err != nil {
		return d, err
	}
	return d, s.registry.PinReferences(s.ctx, d.References)
}

var (
	avroType        = regexp.MustCompile(`"type"\s*:\s*"(record|enum|fixed)"`)
	aboutReferences = regexp.MustCompile(`(?i)reference|import|unknown|defined|resolve`)
)

// submit calls send. If d is invalid without references, it gives d those of the subject's latest version and calls send again, so a
// schema that no longer needs them does not keep them. It adds the flag that may help to the error for an invalid schema.
func (f *schemaFile) submit(s schemaSession, subject string, d *schema.Definition, send func() error) error {
	err := send()
	if registry.Refused(err, schemas.InvalidSchema) && len(d.References) == 0 {
		if latest, _ := s.registry.Version(s.ctx, subject, registry.Latest); len(latest.References) > 0 && latest.Language() == d.Type {
			d.References = latest.References
			for _, r := range d.References {
				s.notef("Using --reference %s, as version %d does.", registry.FormatReference(r), latest.Version)
			}
			err = send()
		}
	}
	switch {
	case !registry.Refused(err, schemas.InvalidSchema):
	case f.language == "" && d.Type == schema.JSON && avroType.MatchString(d.Text):
		return fmt.Errorf("%w; a .json file is read as JSON Schema, so add --type avro if it is Avro", err)
	case aboutReferences.MatchString(err.Error()):
		return fmt.Errorf("%w; name each schema that this one uses with --reference NAME=SUBJECT[:VERSION]", err)
	}
	return err
}

func readSchemaText(in io.Reader, path string) (string, error) {
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return "", err
		}
		defer file.Close()
		in = file
	}
	text, err := io.ReadAll(io.LimitReader(in, schema.MaxBytes+1))
	switch {
	case len(text) > schema.MaxBytes:
		return "", fmt.Errorf("%s has more than %s, which is the limit of a schema; move a part into a reference", path, size(schema.MaxBytes))
	case !utf8.Valid(text):
		return "", fmt.Errorf("%s is not text in UTF-8", path)
	}
	if !bytes.Contains(text, []byte("\n")) { // otherwise a comment of Protobuf would hide all later lines
		text = bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	}
	return strings.ReplaceAll(strings.TrimPrefix(string(text), textfile.ByteOrderMark), "\n"+textfile.ByteOrderMark, "\n"), err
}

type registeredSchema struct {
	listedSchema
	Created bool `json:"created"`
}

func schemaRegisterCommand() *cobra.Command {
	var file schemaFile
	cmd := &cobra.Command{
		Use:   "register SUBJECT FILE",
		Short: "Add a version to a subject",
		Long: "Add a version to a subject, unless it has this schema already. The values of a topic have the subject TOPIC-value, and its keys\n" +
			"TOPIC-key.\n\n" + schemaFileHelp,
		Example: "  millrace schema register orders-value order.avsc\n" +
			"  millrace schema register invoices-value invoice.proto --reference money.proto=money:1",
		Args: arguments(2, 2),
	}
	file.addFlags(cmd)
	return withRegistry(cmd, func(s schemaSession, args []string) error {
		d, err := file.read(s, args[1])
		if err != nil {
			return err
		}
		var v schemas.Version
		var created bool
		err = file.submit(s, args[0], &d, func() (err error) {
			v, created, err = s.registry.Register(s.ctx, args[0], d, file.normalize)
			return err
		})
		if reasons, ok := errors.AsType[registry.Incompatible](err); ok {
			return s.showVerdict(args[0], args[1], false, reasons)
		} else if err != nil {
			return fmt.Errorf("register %s: %w", args[1], err)
		}
		v.Subject, v.Type = args[0], d.Type
		return s.show(registeredSchema{newListedSchema(v), created}, func() {
			if created {
				s.printf("Registered version %d of %s, with the ID %d.", v.Version, v.Subject, v.ID)
			} else {
				s.printf("Version %d of %s has this schema already, with the ID %d.", v.Version, v.Subject, v.ID)
			}
		})
	})
}
