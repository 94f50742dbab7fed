package validate

import (
	"errors"
	"fmt"
	"strings"

	"millrace/broker/feature/schema"
	"millrace/segment/batch"
)

// Error says why a record is refused. It matches batch.ErrInvalidRecord. Its message may quote the record, so it is only for the producer.
type Error struct{ message, redacted string }

// Redacted returns the message for a log. Of the record it has only the schema ID.
func (e *Error) Redacted() string { return e.redacted }

func (e *Error) Error() string { return e.message }
func (e *Error) Unwrap() error { return batch.ErrInvalidRecord }

// misfit is an error of Schema.Validate.
type misfit struct {
	id       schema.ID
	language schema.Type
	err      error
}

func (m *misfit) Error() string { return fmt.Sprintf("does not fit schema %s: %v", m.id, m.err) }

// redacted returns the message of an error of checkPart without the record's content. That may be in a field's path too: any name in
// JSON, and otherwise the key of a map, which is in brackets.
func redacted(err error) string {
	m, ok := errors.AsType[*misfit](err)
	if !ok {
		return err.Error()
	}
	data, ok := errors.AsType[*schema.DataError](m.err)
	if !ok {
		return err.Error()
	}
	text := fmt.Sprintf("does not fit schema %s", m.id)
	if field, _, _ := strings.Cut(data.Field, "["); field != "" && m.language != schema.JSON {
		text += " in the field " + field
	}
	if data.Rule != "" {
		text += ": " + data.Rule
	}
	return text
}
