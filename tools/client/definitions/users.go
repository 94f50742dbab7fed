package definitions

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"millrace/net/textfile"
)

const maxPasswordBytes = 4096

// user says where a password is. One of file and variable is set.
type user struct {
	line           int
	file, variable string
}

func (r *reader) users(section *yaml.Node) map[string]user {
	all := map[string]user{}
	for key, n := range r.entries(section) {
		f := r.fields(n, "password-file", "password-variable")
		u := user{key.Line, r.text(f["password-file"]), r.text(f["password-variable"])}
		if (u.file == "") == (u.variable == "") {
			r.fail(key.Line, "a user needs either password-file or password-variable")
		}
		if u.file != "" && !filepath.IsAbs(u.file) {
			u.file = filepath.Join(filepath.Dir(r.name), u.file)
		}
		all[key.Value] = u
	}
	return all
}

func (u user) password() (string, error) {
	text := strings.TrimPrefix(os.Getenv(u.variable), textfile.ByteOrderMark)
	if u.file != "" {
		f, err := os.Open(u.file)
		if err != nil {
			return "", err
		}
		defer f.Close()
		content, err := io.ReadAll(io.LimitReader(f, maxPasswordBytes+1))
		if err != nil {
			return "", err
		}
		if text, err = textfile.Decode(string(content)); err != nil {
			return "", fmt.Errorf("%s: %w", u.file, err)
		}
		text, _, _ = strings.Cut(text, "\n")
	}
	if text = strings.TrimSuffix(text, "\r"); text == "" || len(text) > maxPasswordBytes {
		return "", fmt.Errorf("%s must hold a password of 1 to %d bytes", cmp.Or(u.file, "the variable "+u.variable), maxPasswordBytes)
	}
	return text, nil
}

// planUsers creates the missing users. A password cannot be compared, so an existing user keeps it. No user is ever pruned, because an
// export has none.
func (p *planner) planUsers() error {
	if len(p.file.users) == 0 {
		return nil
	}
	existing, err := p.manage.Users(p.ctx)
	if !p.validate(p.file.sections["users"], func() error { return err }) {
		return nil
	}
	for _, name := range sorted(p.file.users) {
		if existing[name] != nil {
			continue
		}
		u := p.file.users[name]
		password, err := u.password()
		if err != nil {
			p.fail(u.line, "%v", err)
		}
		p.needOnCluster(u.line, kmsg.ACLOperationAlter)
		p.add(Change{Action: Create, Kind: "user", Name: name, Line: u.line, phase: phaseRights,
			apply: func(ctx context.Context) error { return p.manage.SetPassword(ctx, name, password) }})
	}
	return nil
}
