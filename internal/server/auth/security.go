package auth

import (
	"cmp"
	"os"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/security/acl"
	"chronik/internal/security/certs"
)

// Security implements admin.Security.
func (c *Clients) Security() api.Security {
	cfg := c.opt.Config
	got := api.Security{
		Node: int32(cfg.Node.ID), RaftTLS: cfg.Raft.TLS, AdminSecurity: cfg.Admin.Security,
		ACLMode:   cmp.Or(string(c.opt.Metadata.Image().Security().Mode), "off"),
		Listeners: []api.Listener{}, Certificates: []api.Certificate{},
		CertificateFiles: c.opt.Certificates.Files(), InsecureClients: c.insecureClients(),
	}

	tokens, rules := c.opt.Logins.tokens, c.opt.Metadata.Image().Security().Rules
	sessions := c.sessions.list(c.opt.Node, c.opt.Metadata.Image().Security(), time.Now())
	got.Tokens = tokens.report(rules)
	got.Tokens.Findings = append(got.Tokens.Findings, c.denyFindings(sessions)...)
	if !tokens.readsGroups() {
		got.UnmatchedAllows, got.UnmatchedDenies = countGroupACLs(rules)
	}

	files := []string{cfg.TLS.Cert}
	for _, l := range cfg.AllListeners() {
		got.Listeners = append(got.Listeners, api.Listener{
			Name: l.Name, Address: l.Advertised, Accepts: string(l.Accepts), ClientCert: cfg.Kafka.ClientCert,
		})
		files = append(files, l.Cert)
	}
	slices.Sort(files)
	for _, file := range slices.Compact(files) {
		if file != "" {
			got.Certificates = append(got.Certificates, certificateIn(file))
		}
	}
	return got
}

func countGroupACLs(rules *acl.Rules) (allows, denies int) {
	for _, a := range rules.ACLs() {
		switch {
		case !a.IsForGroup():
		case a.Permission == acl.Deny:
			denies++
		default:
			allows++
		}
	}
	return allows, denies
}

func certificateIn(file string) api.Certificate {
	c := api.Certificate{File: file, Names: []string{}}
	data, err := os.ReadFile(file)
	if err == nil {
		if all, perr := certs.Parse(data); perr == nil {
			c.Names, c.Expires = certs.Names(all[0]), certs.FirstToExpire(all).NotAfter
		} else {
			err = perr
		}
	}
	if err != nil {
		c.Error = err.Error()
	}
	return c
}

// insecureClients returns the clients without TLS or without a user, the latest first.
func (c *Clients) insecureClients() []api.InsecureClient {
	all := []api.InsecureClient{}
	for v, seen := range c.opt.Wire.InsecureClients(time.Now()) {
		addr := ""
		if v.Addr.IsValid() {
			addr = v.Addr.String()
		}
		all = append(all, api.InsecureClient{
			Listener: v.Listener, Address: addr, User: v.User, TLS: v.TLS, ClientID: v.ClientID, Seen: seen,
		})
	}
	slices.SortFunc(all, func(a, b api.InsecureClient) int {
		return cmp.Or(b.Seen.Compare(a.Seen), cmp.Compare(a.Address, b.Address), cmp.Compare(a.ClientID, b.ClientID))
	})
	return all
}
