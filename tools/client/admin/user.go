package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ScramIterations is Kafka's default, which every client accepts.
const ScramIterations = 4096

const maxPasswordBytes = 4096

// Users maps each user to the mechanisms for which the user has a credential.
type Users map[string][]kadm.ScramMechanism

// Names returns the sorted names.
func (u Users) Names() []string { return slices.Sorted(maps.Keys(u)) }

// Mechanisms returns the names of a user's mechanisms.
func (u Users) Mechanisms(user string) (names []string) {
	for _, m := range u[user] {
		names = append(names, m.String())
	}
	return names
}

// Users returns the users that have a SCRAM password.
func (c *Client) Users(ctx context.Context) (Users, error) { return describeUsers(ctx, Seed(c.kafka)) }

func describeUsers(ctx context.Context, broker kmsg.Requestor) (Users, error) {
	resp, err := Checked(kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(ctx, broker))
	if err != nil {
		return nil, fmt.Errorf("list users: %w", err)
	}
	all := Users{}
	for _, r := range resp.Results {
		for _, c := range r.CredentialInfos {
			all[r.User] = append(all[r.User], kadm.ScramMechanism(c.Mechanism))
		}
		slices.Sort(all[r.User])
	}
	return all, nil
}

// SetPassword creates a user or changes the password, for both SCRAM mechanisms. Only a new user is awaited at every
// broker, because brokers do not show which password they have.
func (c *Client) SetPassword(ctx context.Context, user, password string) error {
	if password == "" || len(password) > maxPasswordBytes {
		return refuse("the password must have 1 to %d bytes", maxPasswordBytes)
	}
	if _, err := c.Users(ctx); err != nil { // the hashing takes a while, so only for a caller who has a right on the cluster
		return err
	}
	mechanisms := []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512}
	for _, mechanism := range mechanisms {
		err := c.alterCredential(ctx, nil, []kadm.UpsertSCRAM{{User: user, Mechanism: mechanism, Iterations: ScramIterations, Password: password}})
		if err != nil {
			return fmt.Errorf("set the %s password of user %s: %w", mechanism, user, err)
		}
	}
	c.awaitUser(ctx, user, len(mechanisms))
	return nil
}

// DeleteUser deletes all credentials of a user other than the caller, or fails with kerr.ResourceNotFound. confirm may be nil.
func (c *Client) DeleteUser(ctx context.Context, user, caller string, confirm func() error) error {
	all, err := c.Users(ctx)
	switch {
	case err != nil:
	case all[user] == nil:
		err = WithMessage(kerr.ResourceNotFound, "there is no such user")
	case user == caller:
		err = refuse("you are logged in as %s, and could lock yourself out; log in as another administrator", user)
	case confirm != nil:
		err = confirm()
	}
	if err != nil {
		return err
	}
	for _, mechanism := range all[user] {
		if err := c.alterCredential(ctx, []kadm.DeleteSCRAM{{User: user, Mechanism: mechanism}}, nil); err != nil {
			return fmt.Errorf("delete user %s: %w", user, err)
		}
	}
	c.awaitUser(ctx, user, 0)
	return nil
}

// alterCredential makes one change. Kafka refuses a request that names a user twice.
func (c *Client) alterCredential(ctx context.Context, deletion []kadm.DeleteSCRAM, upsertion []kadm.UpsertSCRAM) error {
	return c.Retry(ctx, func() error {
		results, err := c.admin.AlterUserSCRAMs(ctx, deletion, slices.Clone(upsertion)) // kadm changes the slice
		for _, r := range results {
			if !errors.Is(r.Err, kerr.ResourceNotFound) { // an earlier attempt may have deleted the credential
				err = WithMessage(r.Err, r.ErrMessage)
			}
		}
		return err
	})
}

func (c *Client) awaitUser(ctx context.Context, name string, credentials int) {
	c.awaitBrokers(ctx, func(ctx context.Context, broker kmsg.Requestor) (bool, error) {
		all, err := describeUsers(ctx, broker)
		return len(all[name]) == credentials, err
	})
}
