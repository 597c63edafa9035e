package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
)

// Users lists the users by name. The superusers are in a setting of the cluster.
func (c *Cluster) Users(ctx context.Context) ([]adminapi.User, error) {
	described, err := c.adm.DescribeUserSCRAMs(ctx)
	if err := cmp.Or(err, described.Error()); err != nil {
		if errors.Is(err, kerr.SecurityDisabled) { // Kafka's text is misleading
			return nil, fmt.Errorf("list users: only superusers can do so while the ACL mode is off: %w", err)
		}
		return nil, fmt.Errorf("list users: %w", err)
	}
	settings, err := c.Settings(ctx)
	if err != nil {
		return nil, fmt.Errorf("superusers: %w", err)
	}
	users := []adminapi.User{}
	for _, u := range described {
		row := adminapi.User{User: u.User, Mechanisms: []string{}}
		for _, info := range u.CredInfos {
			row.Mechanisms = append(row.Mechanisms, info.Mechanism.String())
		}
		users = append(users, row)
	}
	for principal := range strings.SplitSeq(settings[Superusers], ";") {
		name, ok := strings.CutPrefix(strings.TrimSpace(principal), acl.UserPrefix)
		if !ok || name == "" {
			continue
		}
		at := slices.IndexFunc(users, func(u adminapi.User) bool { return u.User == name })
		if at < 0 {
			at = len(users)
			users = append(users, adminapi.User{User: name, Mechanisms: []string{}})
		}
		users[at].Superuser = true
	}
	slices.SortFunc(users, func(a, b adminapi.User) int { return strings.Compare(a.User, b.User) })
	return users, nil
}

// User returns a user.
func (c *Cluster) User(ctx context.Context, name string) (*adminapi.User, error) {
	users, err := c.Users(ctx)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(users, func(u adminapi.User) bool { return u.User == name }); i >= 0 {
		return &users[i], nil
	}
	return nil, hint.With(fmt.Errorf("no user %s", name), "'chronik user list' shows the users")
}

// CheckUserName refuses names that are never meant.
func CheckUserName(name string) error {
	switch {
	case strings.HasPrefix(name, acl.UserPrefix):
		return api.Errorf(api.ErrInput, "want the name without the prefix User:, got %q", name)
	case name == "" || strings.TrimSpace(name) != name ||
		strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r == 0x7f }):
		return api.Errorf(api.ErrInput,
			"user %q: want a name without leading or trailing whitespace and without control characters", name)
	case name == "ANONYMOUS":
		return api.Errorf(api.ErrInput, "ANONYMOUS is the name of unauthenticated clients")
	}
	return nil
}

// CheckNewUser returns an error unless a new user can have the name.
func (c *Cluster) CheckNewUser(ctx context.Context, name string) error {
	if err := CheckUserName(name); err != nil {
		return err
	}
	users, err := c.Users(ctx)
	if slices.ContainsFunc(users, func(u adminapi.User) bool { return u.User == name }) {
		return hint.With(api.Errorf(api.ErrConflict, "there is a user %s already", name),
			"'chronik user password "+name+"' sets a new password")
	}
	return err
}

// CreateUser creates a user whose name has passed CheckNewUser.
func (c *Cluster) CreateUser(ctx context.Context, name, password string, iterations int, super bool) error {
	if err := c.SetPassword(ctx, name, password, iterations); err != nil || !super {
		return err
	}
	refusal := c.SetSuperuser(ctx, name, true)
	if refusal == nil {
		return nil
	}

	// A second attempt must find no user. The deletion also removes the ACLs that the name has had before.
	acls, err := c.ACLs(ctx, acl.AllowedTo(name))
	if err == nil {
		_, err = c.deletePasswords(ctx, name)
	}
	if err == nil && len(acls) > 0 {
		err = c.CreateACLs(ctx, acls)
	}
	if err != nil {
		return hint.With(refusal, "check with 'chronik user list' and 'chronik acl list' what is left of the user")
	}
	return refusal
}

// DeleteUser deletes a user, and the ACLs that allow it something, which it returns. The note names nodes on which
// connections of the user may be open.
func (c *Cluster) DeleteUser(ctx context.Context, name string) (acls []acl.ACL, note string, err error) {
	u, err := c.User(ctx, name)
	if err != nil {
		return nil, "", err
	}
	allowed := acl.AllowedTo(name)
	if acls, err = c.ACLs(ctx, allowed); err != nil {
		return nil, "", err
	}

	if u.Superuser {
		if err := c.SetSuperuser(ctx, name, false); err != nil {
			return nil, "", err
		}
	}
	if note, err = c.deletePasswords(ctx, name); err != nil || len(acls) == 0 {
		return acls, note, err
	}

	// The cluster removes the ACLs with the last password. But a superuser may have none, and an upgrade may be
	// unfinished.
	if _, err := c.DeleteACLs(ctx, []acl.Filter{allowed}); err != nil {
		return nil, note, hint.With(fmt.Errorf("user %s is deleted, but its ACLs may be left: %w", name, err),
			"'chronik acl list' shows them, and 'chronik acl delete' removes them")
	}
	return acls, note, nil
}

// SetSuperuser makes a user a superuser, or an ordinary user again.
func (c *Cluster) SetSuperuser(ctx context.Context, name string, super bool) error {
	op := kadm.SubtractConfig
	if super {
		op = kadm.AppendConfig
	}
	return c.AlterSetting(ctx, op, Superusers, acl.User(name))
}

// scramMechanisms are the mechanisms for which a user gets a password: clients differ in which one they use.
var scramMechanisms = map[kadm.ScramMechanism]string{
	kadm.ScramSha256: sasl.ScramSHA256, kadm.ScramSha512: sasl.ScramSHA512,
}

// SetPassword gives a user a password, and creates the user if it does not exist.
func (c *Cluster) SetPassword(ctx context.Context, name, password string, iterations int) error {
	var change []kadm.UpsertSCRAM
	for m, mechanism := range scramMechanisms {
		salted, salt, err := sasl.SaltPassword(mechanism, password, iterations)
		if err != nil {
			return err
		}
		change = append(change, kadm.UpsertSCRAM{
			User: name, Mechanism: m, Iterations: int32(iterations), Salt: salt, SaltedPassword: salted,
		})
	}
	answers, err := c.adm.AlterUserSCRAMs(ctx, nil, change)
	if r := answers[name]; err == nil && r.Err != nil {
		return kafkaerr.Wrap("user "+name, r.Err, r.ErrMessage)
	}
	return err
}

// deletePasswords removes the passwords of a user. It is no error if there are none. The note names nodes on which
// connections of the user may be open.
func (c *Cluster) deletePasswords(ctx context.Context, name string) (note string, err error) {
	described, err := c.adm.DescribeUserSCRAMs(ctx, name)
	err = cmp.Or(err, described.Error())
	switch {
	case errors.Is(err, kerr.ResourceNotFound):
		return "", nil
	case err != nil:
		return "", fmt.Errorf("user %s: %w", name, err)
	}
	var change []kadm.DeleteSCRAM
	for _, info := range described[name].CredInfos { // a mechanism that the user lacks would fail the whole change
		change = append(change, kadm.DeleteSCRAM{User: name, Mechanism: info.Mechanism})
	}
	answers, err := c.adm.AlterUserSCRAMs(ctx, change, nil)
	if err != nil {
		return "", err
	}
	r := answers[name]
	if r.Err != nil {
		return "", kafkaerr.Wrap("user "+name, r.Err, r.ErrMessage)
	}
	return r.ErrMessage, nil
}
