package registry

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"millrace/broker/feature/schema"
)

// FormatReference returns a reference as NAME=SUBJECT:VERSION. A name that could be misread is in double quotes.
func FormatReference(r schema.Reference) string {
	if quoted := strconv.Quote(r.Name); strings.ContainsAny(quoted, `= \`) {
		r.Name = quoted
	}
	return fmt.Sprintf("%s=%s:%d", r.Name, r.Subject, r.Version)
}

// ParseReferences reads references of the form NAME=SUBJECT[:VERSION]. The version is the latest by default.
func ParseReferences(texts []string) (all []schema.Reference, _ error) {
	if len(texts) > schema.MaxImports {
		return nil, fmt.Errorf("a schema may have at most %d references", schema.MaxImports)
	}
	for _, text := range texts {
		r := schema.Reference{Version: Latest}
		r.Name, r.Subject, _ = strings.Cut(text, "=")
		if quoted, err := strconv.QuotedPrefix(text); err == nil && text[0] == '"' && strings.HasPrefix(text[len(quoted):], "=") {
			r.Name, _ = strconv.Unquote(quoted)
			r.Subject = text[len(quoted)+1:]
		}
		if colon := strings.LastIndexByte(r.Subject, ':'); colon >= 0 {
			if number, err := strconv.ParseUint(r.Subject[colon+1:], 10, 31); err == nil {
				r.Subject, r.Version = r.Subject[:colon], int32(number)
			}
		}
		if r.Name == "" || r.Subject == "" {
			return nil, fmt.Errorf("the reference %q does not have the form NAME=SUBJECT or NAME=SUBJECT:VERSION", text)
		}
		all = append(all, r)
	}
	return all, nil
}

// PinReferences replaces Latest with the number of that version.
func (c Client) PinReferences(ctx context.Context, references []schema.Reference) error {
	for i, r := range references {
		if r.Version == Latest {
			v, err := c.Version(ctx, r.Subject, Latest)
			if err != nil {
				return fmt.Errorf("reference %s: %w", r.Name, err)
			}
			references[i].Version = v.Version
		}
	}
	return nil
}
