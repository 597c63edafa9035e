package kafka

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/sasl"
	"chronik/internal/server/wire"
)

// AlterUserScramCredentials: version 0. The request has salted passwords, with which anyone can log in. So it is
// accepted only over TLS or from a local client, and the metadata gets only verifiers.
//
// Unlike in Kafka, a request may change several mechanisms of one user. 'kafka-configs.sh --add-config
// SCRAM-SHA-256=[…],SCRAM-SHA-512=[…]' sends that. And 'chronik user import' sends verifiers (sasl.KeysBit).
// A change of one mechanism ends a password that Chronik has stored for both (rule A42), and a deleted user loses its
// ACLs (rule A43).

var errPasswordInPlaintext = failf(kerr.InvalidRequest,
	"passwords are changed only over TLS or on the node itself, because anyone on the network could read them")

func alterUserSCRAMCredentials(
	h *securityRequests, ctx context.Context, r *wire.Request, req *kmsg.AlterUserSCRAMCredentialsRequest,
) kmsg.Response {
	changes := userChangesOf(req)
	img := h.cluster.Image()
	cmd := &metadata.AlterUsers{
		Secret: metadata.NewSecret(), At: h.wall().UnixMilli(),
		DropACLs: len(req.Deletions) > 0 && img.ClusterVersion.Version.Supports(feature.DropACLs),
	}
	sent := map[string]int{} // positions in cmd.Users
	security := img.Security()
	for i := range changes {
		c := &changes[i]
		if security.Superuser(acl.User(c.Name)) && !isSuperuser(security, r.Client()) {
			h.record.RefusedNonSuperuser(r.Client(), "password of "+c.Name)
			c.err = failf(kerr.ClusterAuthorizationFailed, "only superusers can change the passwords of superusers")
		}
		if c.err == nil {
			c.RemoveOldPassword(security.Users[c.Name])
			sent[c.Name] = len(cmd.Users)
			cmd.Users = append(cmd.Users, c.UserChange)
		}
	}
	res, err := h.alterUsers(ctx, r, cmd)
	resp := req.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	for _, c := range changes {
		each := err
		if err == nil {
			each = c.err
		}
		if at, ok := sent[c.Name]; ok && each == nil && res.Errs[at] != nil {
			each = res.Errs[at]
		}
		result := kmsg.AlterUserSCRAMCredentialsResponseResult{
			User: c.Name, ErrorCode: h.code(r.Key, each), ErrorMessage: textOf(each),
		}
		if each == nil {
			result.ErrorMessage = h.disconnectIfDeleted(ctx, c.Name)
		}
		resp.Results = append(resp.Results, result)
	}
	return resp
}

// disconnectIfDeleted closes the connections of a deleted user on all nodes. It returns a text for the client if some
// nodes did not answer.
func (h *securityRequests) disconnectIfDeleted(ctx context.Context, name string) *string {
	if h.cluster.Image().Security().Users[name] != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	resume := waits(ctx)
	silent := h.disconnect(ctx, name)
	resume()
	if len(silent) == 0 {
		return nil
	}
	return new(fmt.Sprintf("nodes %v did not answer; the user's connections there may still be open", silent))
}

// alterUsers submits a change of users, if the request's sender may change them.
func (h *securityRequests) alterUsers(
	ctx context.Context, r *wire.Request, cmd *metadata.AlterUsers,
) (*metadata.AlterUsersResult, error) {
	c := r.Client()
	if !c.TLS && !c.Local {
		return nil, errPasswordInPlaintext
	}
	if err := h.mayChangeSecurity(c); err != nil {
		return nil, err
	}
	if len(cmd.Users) == 0 {
		return &metadata.AlterUsersResult{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	return submit[metadata.AlterUsersResult](ctx, h.commands, c, cmd)
}

// userChange is the change of one user, or the error in its request.
type userChange struct {
	metadata.UserChange
	err error
}

// userChangesOf returns one change for each user, in the order of the request.
func userChangesOf(req *kmsg.AlterUserSCRAMCredentialsRequest) []userChange {
	var changes []userChange
	at := map[string]int{}
	of := func(name string) *userChange {
		i, ok := at[name]
		if !ok {
			i = len(changes)
			at[name] = i
			changes = append(changes,
				userChange{UserChange: metadata.UserChange{Name: name, Set: map[string]metadata.Verifier{}}})
		}
		return &changes[i]
	}
	for _, d := range req.Deletions {
		of(d.Name).remove(d.Mechanism)
	}
	for _, u := range req.Upsertions {
		of(u.Name).set(&u)
	}
	return changes
}

func (c *userChange) remove(number int8) {
	mechanism := scramMechanisms[number]
	if c.begin(mechanism) {
		c.Remove = append(c.Remove, mechanism)
	}
}

func (c *userChange) set(u *kmsg.AlterUserSCRAMCredentialsRequestUpsertion) {
	mechanism := scramMechanisms[u.Mechanism&^(sasl.KeysBit|sasl.NewUserBit|sasl.KeepOldBit)]
	if !c.begin(mechanism) {
		return
	}
	c.New = c.New || u.Mechanism&sasl.NewUserBit != 0
	if u.Mechanism&sasl.KeepOldBit != 0 {
		r := kbin.Reader{Src: u.SaltedPassword}
		if c.KeepOldMs, u.SaltedPassword = r.Int64(), r.Src; c.KeepOldMs <= 0 || c.KeepOldMs > acl.MaxKeepOld.Milliseconds() {
			c.err = failf(kerr.InvalidRequest, "an old password stays valid for at most %d days", acl.MaxKeepOld/(24*time.Hour))
			return
		}
	}
	v, err := sasl.FromSalted(mechanism, u.SaltedPassword, u.Salt, int(u.Iterations))
	if u.Mechanism&sasl.KeysBit != 0 {
		half := len(u.SaltedPassword) / 2
		v.StoredKey, v.ServerKey, c.Imported = u.SaltedPassword[:half], u.SaltedPassword[half:], true
	}
	if err == nil {
		err = metadata.CheckVerifier(mechanism, metadata.Verifier(v))
	}
	c.Set[mechanism], c.err = metadata.Verifier(v), err
}

// begin reports whether the mechanism of the user can be changed. After an error, nothing of the user is changed.
func (c *userChange) begin(mechanism string) bool {
	_, set := c.Set[mechanism]
	switch {
	case c.err != nil:
	case mechanism == "":
		c.err = failf(kerr.UnsupportedSaslMechanism,
			"the mechanism is unknown; SCRAM-SHA-256 and SCRAM-SHA-512 are possible")
	case set || slices.Contains(c.Remove, mechanism):
		c.err = failf(kerr.DuplicateResource, "the request changes the password of user %s for %s twice", c.Name,
			mechanism)
	case c.Name == "":
		c.err = failf(kerr.UnacceptableCredential, "the user name is empty")
	}
	return c.err == nil
}
