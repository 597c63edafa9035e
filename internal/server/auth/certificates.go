// Package auth decides which clients and nodes may connect with a node, and as which user.
//
//	certificates.go  the node's certificates and those that it trusts
//	tls.go           TLS for Kafka clients, for the admin port, and between nodes
//	logins.go        logins with passwords and tokens
//	clients.go       the connections of clients, which end with their access
//	admin.go         the same decisions for the admin port
//	local.go         the socket for the owner of the data directory
//	firstuser.go     the first superuser
//	defaultacls.go   the ACL mode of a cluster whose operator has chosen none
//	security.go      all of this as operators see it
//
// Packages acl and kafka decide about the permissions of a user.
package auth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"math"
	"net"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/metric"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/transport"
	"chronik/internal/security/certs"
)

// Certificates are the certificates of this node and those that it trusts. They change when the files do. They
// live as long as the process, because the admin port outlives sessions.
type Certificates struct {
	cfg   *config.Config
	wall  func() time.Time
	image func() *metadata.Image
	// Reloader reads the files again when they change.
	Reloader *certs.Reloader
	// Identity is the certificate in tls.cert. It is nil if there is none.
	Identity *certs.Identity
	// cas and clientCAs sign the certificates of nodes and of clients. They are nil if the settings are empty.
	cas, clientCAs *certs.CAs
	mapping        *certs.Mapping // auth.principal
}

// OpenCertificates reads the files that the settings of the section tls name. image returns the present metadata, which
// has the revoked certificates.
func OpenCertificates(
	cfg *config.Config, log *slog.Logger, wall func() time.Time, image func() *metadata.Image,
) (*Certificates, error) {
	return openCertificates(&Certificates{cfg: cfg, wall: wall, image: image, Reloader: certs.NewReloader(log, wall)},
		false)
}

// openCertificates fills c. With strict, it also refuses a certificate that does not work between nodes if the settings
// name no other node.
func openCertificates(c *Certificates, strict bool) (*Certificates, error) {
	cfg := c.cfg
	fail := func(err error) (*Certificates, error) {
		if hint.Of(err) != "" {
			return nil, err
		}
		return nil, hint.With(err, "'chronik cert node --config FILE' creates a certificate for this node; 'chronik "+
			"cert describe FILE' shows one")
	}
	var err error
	if c.mapping, err = certs.ParseMapping(cfg.Auth.Principal); err != nil {
		return nil, hint.With(fmt.Errorf("auth.principal: %w", err), "DEFAULT takes the whole name of the certificate")
	}
	if cfg.TLS.CA != "" { // before the certificate, which is checked against it
		if c.cas, err = c.Reloader.CAs("tls.ca", cfg.TLS.CA); err != nil {
			return fail(err)
		}
		c.clientCAs = c.cas
	}
	if cfg.TLS.Cert != "" {
		c.Identity, err = c.Reloader.Identity(certs.IdentityFiles{
			Setting: "tls.cert",
			Cert:    cfg.TLS.Cert,
			Key:     cfg.TLS.Key,
			Names:   certificateNames(cfg),
			Uses:    certificateUses(cfg),
			Trust:   trust(cfg, c.cas, strict),
		})
		if err != nil {
			return fail(err)
		}
	}
	if cfg.TLS.ClientCA != "" {
		if c.clientCAs, err = c.Reloader.CAs("tls.client_ca", cfg.TLS.ClientCA); err != nil {
			return fail(err)
		}
	}
	return c, nil
}

// trust returns how others check the node's certificate; nil if the settings name no CAs.
func trust(cfg *config.Config, cas *certs.CAs, strict bool) *certs.Trust {
	if cas == nil {
		return nil
	}
	t := &certs.Trust{CAs: cas, Node: cfg.Node.ID, Names: cfg.Raft.Names, Nodes: tlsBetweenNodes(cfg)}
	if strict {
		return t
	}
	t.Alone = !slices.ContainsFunc(cfg.Cluster.Peers, func(p config.Peer) bool { return p.ID != cfg.Node.ID })
	t.Accepted = func(pair *tls.Certificate) bool { return acceptedByPeer(cfg, pair, cas.Pool()) }
	return t
}

// askPeers is how long a node with a suspect certificate asks the others at its start.
const askPeers = 5 * time.Second

// acceptedByPeer reports whether another node accepts the certificate, and this node that of the other.
func acceptedByPeer(cfg *config.Config, pair *tls.Certificate, cas *x509.CertPool) bool {
	ctx, cancel := context.WithTimeout(context.Background(), askPeers)
	defer cancel()
	check := certs.NodeCheck{CAs: cas, Names: cfg.Raft.Names}
	own := &transport.TLS{Required: true, Certificate: func() *tls.Certificate { return pair }, Verify: check.Verify}
	return slices.ContainsFunc(cfg.Cluster.Peers, func(p config.Peer) bool {
		if p.ID == cfg.Node.ID {
			return false
		}
		raw, err := (&net.Dialer{Timeout: askPeers / 3}).DialContext(ctx, "tcp", p.Addr)
		return err == nil && transport.Accepted(ctx, raw, p.ID, own) == nil
	})
}

func tlsBetweenNodes(cfg *config.Config) bool {
	return cfg.Raft.TLS == "optional" || cfg.Raft.TLS == "required"
}

// certificateNames returns the hosts at which Kafka clients reach this node with TLS.
func certificateNames(cfg *config.Config) []string {
	var names []string
	for _, l := range cfg.AllListeners() {
		host, _, _ := net.SplitHostPort(l.Advertised) // valid after Load
		if l.Accepts.TLS() && l.Cert == cfg.TLS.Cert && !slices.Contains(names, host) {
			names = append(names, host)
		}
	}
	return names
}

// certificateUses returns the uses that the node's certificate must allow.
func certificateUses(cfg *config.Config) []x509.ExtKeyUsage {
	if !tlsBetweenNodes(cfg) {
		return []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	}
	return []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
}

// CheckCertificates reads the certificate files that the settings name. It returns an error if a node could not use
// them. A node with an expired certificate starts, but this function reports it. warning is why others may refuse the
// certificate; usually empty.
func CheckCertificates(cfg *config.Config) (warning string, err error) {
	c, err := openUsable(cfg, time.Now, true)
	if err != nil || c.Identity == nil {
		return "", err
	}
	return c.Identity.Warning(), nil
}

// OpenUsableCertificates reads the files as a start does, and also refuses a certificate that has expired. It logs
// nothing. Of the result, only ForNodes may be used.
func OpenUsableCertificates(cfg *config.Config, wall func() time.Time) (*Certificates, error) {
	return openUsable(cfg, wall, false)
}

func openUsable(cfg *config.Config, wall func() time.Time, strict bool) (*Certificates, error) {
	c, err := openCertificates(&Certificates{
		cfg: cfg, Reloader: certs.NewReloader(slog.New(slog.DiscardHandler), wall),
	}, strict)
	if err != nil {
		return nil, err
	}
	if _, err := c.ForClients(); err != nil {
		return nil, err
	}

	c.Reloader.Read()
	for _, s := range c.Reloader.Status() {
		if s.Problem != "" && !s.Ending {
			return nil, &hint.Error{
				Msg: s.Setting + ": " + s.Problem, Hint: "replace the files, for example with 'chronik cert node'",
			}
		}
	}
	return c, nil
}

// Collect writes the state of the certificate files (A23).
func (c *Certificates) Collect(ch chan<- prometheus.Metric) {
	for _, s := range c.Reloader.Status() {
		if !s.Expires.IsZero() {
			metric.Gauge(ch, "chronik_broker_certificate_expiry_timestamp_seconds{setting}",
				"Unix time at which the certificate in use expires.", s.Expires.Unix(), s.Setting)
		}
		metric.Gauge(ch, "chronik_broker_certificate_problem{setting}",
			"1 if the files of a certificate or CA cannot be used, or the certificate soon expires. The log has "+
				"the reason.", metric.Bool(s.Problem != ""), s.Setting)
	}
}

// Files returns the files with certificates that this node uses.
func (c *Certificates) Files() []api.CertificateFile {
	var all []api.CertificateFile
	for _, s := range c.Reloader.Status() {
		left := s.Expires.Sub(c.wall())
		f := api.CertificateFile{
			Setting: s.Setting, File: s.File, Expires: s.Expires.UTC(), CA: s.CA,
			DaysLeft: int(math.Floor(left.Hours() / 24)), Ending: s.Ending,
		}
		if !s.Ending {
			f.Problem = s.Problem
		}
		all = append(all, f)
	}
	return all
}
