package metadata

import (
	"encoding/json"
	"fmt"
	"net/netip"

	"chronik/internal/security/acl"
)

// ForClient is a command that a client has asked for. Apply decides again whether the client may do that: the Image of
// the node that checked first may have been old. If the client may not do all of it, nothing is done. Result: that of
// the command. Make it with NewForClient.
type ForClient struct {
	Principal string          `json:"principal"`
	Groups    acl.Groups      `json:"groups,omitempty"`
	Host      netip.Addr      `json:"host"`
	Command   json.RawMessage `json:"command"` // encoded

	cmd Command // the same, decoded
}

// tagForClient is the tag of ForClient in the encoding.
const tagForClient = "for_client"

// Kind implements Command. It returns that of the client's command, because the result is also of that kind.
func (c *ForClient) Kind() string { return c.cmd.Kind() }

// decodeInner decodes the client's command.
func (c *ForClient) decodeInner() error {
	cmd, err := Decode(c.Command)
	if err != nil {
		return fmt.Errorf("for a client: %w", err)
	}
	if _, nested := cmd.(*ForClient); nested {
		return ErrBadCommand.with("a command for a client in another one")
	}
	c.cmd = cmd
	return nil
}

// NewForClient returns the command to submit when a client has asked for cmd. It is cmd itself if a node decides about
// the command, such as the creation of coordinators. It reads no Image, because a stale one must not decide whether
// apply checks the permissions.
func NewForClient(p acl.Principal, host netip.Addr, cmd Command) (Command, error) {
	if commands[cmd.Kind()].rights.needs == nil {
		return cmd, nil
	}
	b, err := Encode(cmd)
	if err != nil {
		return nil, err
	}
	return &ForClient{Principal: p.Name, Groups: p.Groups, Host: host, Command: b, cmd: cmd}, nil
}

// Storable returns a principal as a command may have it. At a cluster version without ACLs for groups it has no groups,
// which older nodes could not read. The Image must be current.
//
// Unknown groups are never stored, because nodes of 0.8 would apply the command with another result. So only the node
// that submits it checks the ACLs that deny groups for such a client.
func (i *Image) Storable(p acl.Principal) acl.Principal {
	if !i.hasGroupACLsFeature() || p.Groups == acl.UnknownGroups {
		p.Groups = ""
	}
	return p
}

// applyForClient applies the client's command if the client may submit it.
func (w *work) applyForClient(c *ForClient) (any, error) {
	w.prepareRules()
	if err := w.img.refusal(c); err != nil {
		return nil, err
	}
	return w.apply(c.cmd)
}

// refusal returns the reason for which a client may not submit its command, or nil. The Rules must be prepared.
func (i *Image) refusal(c *ForClient) *Error {
	s := i.Security()
	rights := commands[c.Kind()].rights
	switch {
	case rights.needs == nil:
		return ErrBadCommand.with("clients cannot submit %s", c.Kind())
	case s.Superuser(c.Principal):
		return nil
	case s.Mode != ACLOn && rights.given:
		return ErrSecurityDisabled.with("until the ACL mode is on, only superusers can change users, ACLs and the mode")
	case s.Mode != ACLOn:
		return nil
	}
	for _, alternatives := range rights.needs(i, c.cmd) {
		if !s.allowsOne(c, alternatives) {
			return forbidden(alternatives[0].typ)
		}
	}
	if users, ok := c.cmd.(*AlterUsers); ok && users.changesSuperusers(s) {
		return ErrClusterForbidden.with("only superusers can change superusers and their passwords")
	}
	return nil
}

func (s *Security) allowsOne(c *ForClient, alternatives []access) bool {
	for _, a := range alternatives {
		if s.Rules.Decide(acl.Question{
			Principal: acl.Principal{Name: c.Principal, Groups: c.Groups}, Host: c.Host, Operation: a.op,
			Resource: a.typ, Name: a.name,
		}).Allowed {
			return true
		}
	}
	return false
}

func forbidden(typ acl.Resource) *Error {
	switch typ {
	case acl.Topic:
		return ErrTopicForbidden
	case acl.Group:
		return ErrGroupForbidden
	default:
		return ErrClusterForbidden
	}
}

// changesSuperusers reports whether the command changes superusers or makes new ones.
func (c *AlterUsers) changesSuperusers(s *Security) bool {
	for i := range c.Users {
		u := &c.Users[i]
		if (u.Superuser != nil && *u.Superuser) || s.Superuser(acl.User(u.Name)) {
			return true
		}
	}
	return false
}
