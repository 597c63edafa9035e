package operate

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/kafkaext"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/security/sasl"
)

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

// RotatePassword is SetPassword for an existing password, which stays valid for a while. The user keeps its mechanisms.
func (c *Cluster) RotatePassword(ctx context.Context, name, password string, keepOld time.Duration) error {
	described, err := c.describePasswords(ctx, name)
	if err != nil {
		return fmt.Errorf("user %s: %w", name, err)
	}
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for _, u := range described {
		for _, info := range u.CredentialInfos {
			change := kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
				Name: name, Mechanism: info.Mechanism | sasl.KeepOldBit, Iterations: info.Iterations,
				Salt: kafkaext.Tag(&info.UnknownTags, kafkaext.SaltTag),
			}
			if change.Salt == nil {
				return hint.With(api.Errorf(api.ErrRefused, "nothing was changed: an old password can stay valid only after a "+
					"finalized upgrade"), "'chronik cluster upgrade status' shows the next step")
			}
			mechanism := scramMechanisms[kadm.ScramMechanism(info.Mechanism)]
			salted, err := sasl.SaltPasswordWith(mechanism, password, change.Salt, int(info.Iterations))
			if err != nil {
				return err
			}
			change.SaltedPassword = append(binary.BigEndian.AppendUint64(nil, uint64(keepOld.Milliseconds())), salted...)
			req.Upsertions = append(req.Upsertions, change)
		}
	}

	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	if len(resp.Results) != 1 {
		return fmt.Errorf("user %s: the broker has answered for %d users", name, len(resp.Results))
	}
	if r := resp.Results[0]; r.ErrorCode != 0 {
		return kafkaerr.Wrap("user "+name, kerr.ErrorForCode(r.ErrorCode), *cmp.Or(r.ErrorMessage, new("")))
	}
	return nil
}

// describePasswords returns the passwords of some users or of all, with their tagged fields.
func (c *Cluster) describePasswords(
	ctx context.Context, names ...string,
) ([]kmsg.DescribeUserSCRAMCredentialsResponseResult, error) {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	for _, name := range names {
		req.Users = append(req.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	err = kerr.ErrorForCode(resp.ErrorCode)
	for _, r := range resp.Results {
		err = cmp.Or(err, kerr.ErrorForCode(r.ErrorCode))
	}
	return resp.Results, err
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
