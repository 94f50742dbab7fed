package sasl

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// User is a user's credential for one SCRAM mechanism.
type User struct {
	Name, Mechanism string
	Credential
	password string // empty if the entry has derived keys
}

// Matches reports whether c has the user's password.
func (u User) Matches(c Credential) bool {
	if u.password == "" {
		return bytes.Equal(u.StoredKey, c.StoredKey)
	}
	return bytes.Equal(derive(u.Mechanism, u.password, c.Salt, c.Iterations).StoredKey, c.StoredKey)
}

// UserList is a CredentialStore with fixed users and no delegation tokens.
type UserList struct {
	users    []User
	decoyKey []byte
}

// NewUserList returns a store of users, which must not change afterwards.
func NewUserList(users []User) *UserList { return &UserList{users, randomBytes(32)} }

// Credential implements CredentialStore.
func (l *UserList) Credential(mechanism, user string) (Credential, bool) {
	for _, u := range l.users {
		if u.Mechanism == mechanism && u.Name == user {
			return u.Credential, true
		}
	}
	return Credential{}, false
}

// Example implements CredentialStore.
func (l *UserList) Example(mechanism string) (Credential, bool) {
	for _, u := range l.users {
		if u.Mechanism == mechanism {
			return u.Credential, true
		}
	}
	return Credential{}, false
}

// DecoyKey implements CredentialStore.
func (l *UserList) DecoyKey() []byte { return l.decoyKey }

// Token implements CredentialStore.
func (l *UserList) Token(string) (Token, bool) { return Token{}, false }

// FormatUser returns an entry for ParseUsers. It holds the derived keys, which are not enough to log in. The name must
// not contain a double quote.
func FormatUser(name, mechanism string, c Credential) string {
	if strings.ContainsAny(name, ",] ") {
		name = `"` + name + `"`
	}
	text := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("%s=[name=%s,salt=%s,stored_key=%s,server_key=%s,iterations=%d]",
		mechanism, name, text(c.Salt), text(c.StoredKey), text(c.ServerKey), c.Iterations)
}

var (
	userEntry = regexp.MustCompile(`^([A-Z0-9-]+)=\[((?:"[^"]*"|[^"\]])*)\]\s*(?:;\s*|$)`)
	userField = regexp.MustCompile(`^\s*([a-z_]+)=(?:"([^"]*)"|([^",]*))(?:,|$)`)
)

// ParseUsers parses entries that are separated by semicolons. An entry is the result of FormatUser, or an argument of
// kafka-storage's --add-scram:
//
//	SCRAM-SHA-512=[name=alice,password=secret,iterations=8192]
//	SCRAM-SHA-512=[name=alice,salt=BASE64,saltedpassword=BASE64,iterations=8192]
//
// An error contains no part of text.
func ParseUsers(text string) (users []User, err error) {
	for text = strings.TrimSpace(text); text != ""; {
		m := userEntry.FindStringSubmatch(text)
		if m == nil || hashes[m[1]] == nil {
			return nil, fmt.Errorf("entry %d: must be SCRAM-SHA-256=[...] or SCRAM-SHA-512=[...]", len(users)+1)
		}
		u, err := parseUser(m[1], m[2])
		if err != nil {
			return nil, fmt.Errorf("entry %d: %w", len(users)+1, err)
		}
		if _, repeated := (&UserList{users: users}).Credential(u.Mechanism, u.Name); repeated {
			return nil, fmt.Errorf("entry %d: repeats a user and mechanism", len(users)+1)
		}
		users, text = append(users, u), text[len(m[0]):]
	}
	return users, nil
}

func parseUser(mechanism, text string) (u User, err error) {
	u = User{Mechanism: mechanism, Credential: Credential{Iterations: MinIterations}}
	var salted []byte
	binary := map[string]*[]byte{"salt": &u.Salt, "saltedpassword": &salted, "stored_key": &u.StoredKey, "server_key": &u.ServerKey}
	for text != "" {
		m := userField.FindStringSubmatch(text)
		if m == nil {
			return u, errors.New("must be a list of KEY=VALUE")
		}
		text = text[len(m[0]):]
		switch key, value := m[1], m[2]+m[3]; {
		case key == "name":
			u.Name = value
		case key == "password":
			u.password = value
		case key == "iterations":
			if u.Iterations, err = strconv.Atoi(value); err != nil || u.Iterations < MinIterations || u.Iterations > MaxIterations {
				return u, fmt.Errorf("iterations must be between %d and %d", MinIterations, MaxIterations)
			}
		case binary[key] != nil:
			if *binary[key], err = base64.StdEncoding.DecodeString(value); err != nil {
				return u, fmt.Errorf("%s is not in base64", key)
			}
		default:
			return u, errors.New("has an unknown key")
		}
	}
	switch size := hashes[mechanism]().Size(); {
	case u.Name == "":
		return u, errors.New("has no name")
	case u.password != "" && len(u.Salt) == 0:
		u.Credential, err = NewCredential(mechanism, u.password, u.Iterations)
	case u.password != "":
		u.Credential = derive(mechanism, u.password, u.Salt, u.Iterations)
	case len(u.Salt) > 0 && len(salted) == size:
		u.Credential = FromSaltedPassword(mechanism, salted, u.Salt, u.Iterations)
	case len(u.Salt) == 0 || len(u.StoredKey) != size || len(u.ServerKey) != size:
		err = fmt.Errorf("needs a password, or a salt and keys of %d bytes", size)
	}
	return u, err
}
