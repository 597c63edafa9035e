package kafka

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

// settingRevoked has the serial numbers of certificates that no node accepts, as lower-case hexadecimal with commas
// between them. It is a setting, as the ACL mode is, so that the command that changes it also works on the local
// socket.
const settingRevoked = "revoked.certificates"

// revokeCertificates adds serial numbers to the revoked ones. None is ever removed: a new certificate has another one.
func (h *configRequests) revokeCertificates(
	ctx context.Context, c *acl.Client, how metadata.ConfigOp, value string, validateOnly bool,
) error {
	if how != metadata.OpAppend || value == "" {
		return failf(kerr.InvalidConfig, "serial numbers can only be appended to %s", settingRevoked)
	}
	cmd := &metadata.RevokeCertificates{At: h.wall().UnixMilli()}
	for s := range strings.SplitSeq(value, ",") {
		cmd.Serials = append(cmd.Serials, strings.TrimSpace(s))
	}
	_, err := h.send(ctx, c, cmd, validateOnly)
	return err
}

// revoked returns the value of settingRevoked.
func revoked(s *metadata.Security) string {
	return strings.Join(slices.Sorted(maps.Keys(s.Revoked)), ",")
}
