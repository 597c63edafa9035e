package kafka

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/kafkaext"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/server/wire"
)

// DescribeUserScramCredentials: version 0. It returns the mechanisms for which users have passwords. Users with only
// certificates or tokens are not among them, as in Kafka.
//
// Each error belongs to a user and has a text. librdkafka crashes after an error of the whole response.

// allUsers stands for the users in the error of a request that names none.
const allUsers = "*"

func describeUserSCRAMCredentials(
	h *securityRequests, ctx context.Context, r *wire.Request, req *kmsg.DescribeUserSCRAMCredentialsRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	err := h.cluster.ReadMetadata(ctx) // another node may have changed the users just before
	if err == nil {
		err = h.maySeeUsers(r.Client())
	}
	if err != nil {
		resp.Results = h.refusedUsers(r.Key, req.Users, err)
		return resp
	}
	users := h.cluster.Image().Security().Users
	if len(req.Users) == 0 {
		for _, name := range slices.Sorted(maps.Keys(users)) {
			if len(users[name].Verifiers) > 0 {
				resp.Results = append(resp.Results, h.describedUser(users[name]))
			}
		}
		return resp
	}
	asked := map[string]int{}
	for _, u := range req.Users {
		asked[u.Name]++
	}
	for _, u := range req.Users {
		times := asked[u.Name]
		delete(asked, u.Name)
		var err error
		result := kmsg.DescribeUserSCRAMCredentialsResponseResult{User: u.Name}
		switch known := users[u.Name]; {
		case times == 0: // the answer has it already
			continue
		case times > 1:
			err = failf(kerr.DuplicateResource, "the request has user %s more than once", u.Name)
		case known == nil || len(known.Verifiers) == 0:
			err = failf(kerr.ResourceNotFound, "there is no user %s with a password", u.Name)
		default:
			result = h.describedUser(known)
		}
		result.ErrorCode, result.ErrorMessage = h.code(r.Key, err), message(err)
		resp.Results = append(resp.Results, result)
	}
	return resp
}

// refusedUsers answers each user of the request with the same error.
func (h *securityRequests) refusedUsers(
	key int16, asked []kmsg.DescribeUserSCRAMCredentialsRequestUser, err error,
) []kmsg.DescribeUserSCRAMCredentialsResponseResult {
	if len(asked) == 0 {
		asked = []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: allUsers}}
	}
	refused := make([]kmsg.DescribeUserSCRAMCredentialsResponseResult, len(asked))
	for i := range asked {
		refused[i].User, refused[i].ErrorCode, refused[i].ErrorMessage = asked[i].Name, h.code(key, err), textOf(err)
	}
	return refused
}

// describedUser adds the salts once all nodes can keep an old password. Each client learns them when it logs in.
func (h *securityRequests) describedUser(u *metadata.User) kmsg.DescribeUserSCRAMCredentialsResponseResult {
	result := kmsg.DescribeUserSCRAMCredentialsResponseResult{User: u.Name}
	for _, number := range slices.Sorted(maps.Keys(scramMechanisms)) {
		v, ok := u.Verifier(scramMechanisms[number])
		if !ok {
			continue
		}
		info := kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo{
			Mechanism: number, Iterations: int32(v.Iterations), // at most acl.MaxIterations
		}
		if h.cluster.Image().ClusterVersion.Version.Supports(feature.OldPasswords) {
			info.UnknownTags.Set(kafkaext.SaltTag, v.Salt)
		}
		result.CredentialInfos = append(result.CredentialInfos, info)
	}

	var until int64
	for _, old := range u.OldPasswords(h.wall()) {
		until = max(until, old.Until)
		result.UnknownTags.Set(kafkaext.OldUntilTag, strconv.AppendInt(nil, until, 10))
	}
	return result
}
