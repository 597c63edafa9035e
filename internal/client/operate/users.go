package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/kafkaext"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
)

// Users lists the users by name. The superusers are in a setting of the cluster.
func (c *Cluster) Users(ctx context.Context) ([]adminapi.User, error) {
	described, err := c.describePasswords(ctx)
	if err != nil {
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
		for _, info := range u.CredentialInfos {
			row.Mechanisms = append(row.Mechanisms, kadm.ScramMechanism(info.Mechanism).String())
		}
		if until, err := strconv.ParseInt(string(kafkaext.Tag(&u.UnknownTags, kafkaext.OldUntilTag)), 10, 64); err == nil {
			row.OldPasswordUntil = time.UnixMilli(until).UTC()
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
	return nil, hint.With(api.Errorf(api.ErrNotFound, "no user %s", name), "'chronik user list' shows the users")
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

// checkNotGroup refuses the name of a group of users, which can have neither a password nor the role of a superuser.
func checkNotGroup(name string) error {
	if strings.HasPrefix(name, acl.GroupPrefix) {
		return api.Errorf(api.ErrInput, "%q names a group of users, which comes from OAuth tokens and is no user: give "+
			"the group ACLs, or choose another name", name)
	}
	return nil
}

// CheckNewUser returns an error unless a new user can have the name. The warnings are about what the name brings along.
func (c *Cluster) CheckNewUser(ctx context.Context, name string, super bool) (warnings []string, _ error) {
	if err := cmp.Or(CheckUserName(name), checkNotGroup(name)); err != nil {
		return nil, err
	}
	users, err := c.Users(ctx)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(users, func(u adminapi.User) bool { return u.User == name }) {
		return nil, hint.With(api.Errorf(api.ErrConflict, "there is a user %s already", name),
			"'chronik user password "+name+"' sets a new password")
	}
	if super {
		if err := c.alterSuperuser(ctx, name, true, true); err != nil {
			return nil, err
		}
	}

	acls, err := c.ACLs(ctx)
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) { // then the change has the better message
		return nil, err
	}
	return newUserWarnings(name, acls), nil
}

// newUserWarnings returns the warnings of CheckNewUser. acls are all of the cluster.
func newUserWarnings(name string, acls []acl.ACL) (warnings []string) {
	for _, a := range acls {
		if a.Principal == acl.User(name) {
			warnings = append(warnings, "this name has an ACL already, which applies to the new user: "+a.String())
		}
	}
	warnings = limitWarnings(warnings)

	if strings.Contains(name, ":") {
		warnings = append(warnings, "a user whose name has a colon cannot sign in to the web console or the admin API "+
			"with its password")
	}
	return warnings
}

// CheckNewPassword returns a user that the client may give a password. With keepsOld, it must have one.
func (c *Cluster) CheckNewPassword(ctx context.Context, name string, keepsOld bool) (*adminapi.User, error) {
	u, err := c.User(ctx, name)
	switch {
	case err != nil:
		return nil, err
	case keepsOld && len(u.Mechanisms) == 0:
		return nil, api.Errorf(api.ErrConflict, "user %s has no password that could stay valid", name)
	case u.Superuser:
		return u, c.alterSuperuser(ctx, name, true, true) // only a superuser may do either
	}
	return u, nil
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
// connections of the user may be open. caller is the user of the client, or "" if that is unknown.
func (c *Cluster) DeleteUser(ctx context.Context, name, caller string, dryRun bool,
) (acls []acl.ACL, note string, err error) {
	u, err := c.User(ctx, name)
	if err != nil {
		return nil, "", err
	}
	allowed := acl.AllowedTo(name)
	if acls, err = c.ACLs(ctx, allowed); err != nil {
		return nil, "", err
	}

	if u.Superuser {
		isSelf := name == caller
		if err := c.alterSuperuser(ctx, name, false, dryRun || isSelf); err != nil {
			return nil, "", err
		}
		if isSelf { // after its demotion, it could not remove its password
			return nil, "", api.Errorf(api.ErrConflict,
				"the superuser %s cannot delete itself: authenticate as another superuser", name)
		}
	}
	if dryRun {
		return acls, "", nil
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
	if err := checkNotGroup(name); err != nil && super {
		return err
	}
	return c.alterSuperuser(ctx, name, super, false)
}

func (c *Cluster) alterSuperuser(ctx context.Context, name string, super, dryRun bool) error {
	change := kadm.AlterConfig{Op: kadm.SubtractConfig, Name: Superusers, Value: new(acl.User(name))}
	if super {
		change.Op = kadm.AppendConfig
	}
	alter := c.adm.AlterBrokerConfigs
	if dryRun {
		alter = c.adm.ValidateAlterBrokerConfigs
	}
	answers, err := alter(ctx, []kadm.AlterConfig{change})
	return cmp.Or(err, alterError(Superusers, answers))
}
