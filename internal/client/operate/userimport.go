package operate

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/hint"
	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
)

// importBatch is the number of users in one request.
const importBatch = 200

// The results of the import of a user.
const (
	UserCreated     = "created"
	UserOverwritten = "overwritten"
	UserSkipped     = "skipped"
	UserFailed      = "failed"
)

// ImportedUser is what an import has done with a user, or would do.
type ImportedUser struct {
	User       string   `json:"user"`
	Mechanisms []string `json:"mechanisms"`
	Result     string   `json:"result"`
	Error      string   `json:"error,omitempty"`
}

// ImportUsers stores the verifiers of another cluster, by user and mechanism. It skips the users that exist, unless it
// may overwrite their passwords. Each user is changed completely or not at all, so an import can be repeated.
func (c *Cluster) ImportUsers(
	ctx context.Context, users map[string]map[string]sasl.Verifier, overwrite, dryRun bool,
) ([]ImportedUser, error) {
	existing, err := c.Users(ctx)
	if err != nil {
		return nil, err
	}
	here := map[string][]string{}
	for _, u := range existing {
		here[u.User] = u.Mechanisms
	}
	rows := make([]ImportedUser, len(users))
	var todo []*ImportedUser
	for i, name := range slices.Sorted(maps.Keys(users)) {
		row := &rows[i]
		*row = ImportedUser{User: name, Mechanisms: slices.Sorted(maps.Keys(users[name])), Result: UserCreated}
		_, exists := here[name]
		switch err := checkImport(name, users[name]); {
		case exists && !overwrite:
			row.Result = UserSkipped
			continue
		case err != nil:
			row.Result, row.Error = UserFailed, err.Error()
			continue
		case exists:
			row.Result = UserOverwritten
		}
		todo = append(todo, row)
	}
	if dryRun {
		return rows, nil
	}
	for batch := range slices.Chunk(todo, importBatch) {
		if err := c.importUsers(ctx, batch, users, here); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

func checkImport(name string, verifiers map[string]sasl.Verifier) error {
	err := CheckUserName(name)
	for _, mechanism := range slices.Sorted(maps.Keys(verifiers)) {
		v := verifiers[mechanism]
		err = cmp.Or(err, acl.CheckVerifier(mechanism, v.Iterations, v.Salt, v.StoredKey, v.ServerKey))
	}
	return err
}

// importUsers sends one request, and writes the refusals into the rows. here has the mechanisms of existing users.
func (c *Cluster) importUsers(
	ctx context.Context, rows []*ImportedUser, users map[string]map[string]sasl.Verifier, here map[string][]string,
) error {
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for _, row := range rows {
		bits := int8(sasl.KeysBit)
		if row.Result == UserCreated {
			bits |= sasl.NewUserBit
		}
		for m, mechanism := range scramMechanisms {
			if v, ok := users[row.User][mechanism]; ok {
				req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
					Name: row.User, Mechanism: int8(m) | bits, Iterations: int32(v.Iterations), Salt: v.Salt,
					SaltedPassword: slices.Concat(v.StoredKey, v.ServerKey),
				})
			} else if slices.Contains(here[row.User], mechanism) { // or the overwritten password would still work
				req.Deletions = append(req.Deletions,
					kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: row.User, Mechanism: int8(m)})
			}
		}
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return hint.With(err, "some users may be imported; the same command imports the others")
	}
	for _, r := range resp.Results {
		at := slices.IndexFunc(rows, func(row *ImportedUser) bool { return row.User == r.User })
		switch err := kerr.ErrorForCode(r.ErrorCode); {
		case errors.Is(err, kerr.UnsupportedSaslMechanism):
			return hint.With(errors.New("the broker cannot import users"), "finish the upgrade of all nodes")
		case err != nil && at >= 0:
			rows[at].Result = UserFailed
			rows[at].Error = *cmp.Or(r.ErrorMessage, new(err.Error()))
		}
	}
	return nil
}
