package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Security is how a node is protected, for 'chronik security check'.
type Security struct {
	Node      int32      `json:"node"`
	Listeners []Listener `json:"listeners"`
	// RaftTLS, AdminSecurity and ACLMode are the settings raft.tls, admin.security and acl.mode.
	RaftTLS       string        `json:"raft_tls"`
	AdminSecurity string        `json:"admin_security"`
	ACLMode       string        `json:"acl_mode"`
	Certificates  []Certificate `json:"certificates"`
	// CertificateFiles has the files with CAs, too. Nodes up to release 0.5.0 do not send it.
	CertificateFiles []CertificateFile `json:"certificate_files,omitempty"`
	// InsecureClients are clients that connected without TLS or without a user since the node started.
	InsecureClients []InsecureClient `json:"visitors"`
}

// Listener is an address for Kafka clients.
type Listener struct {
	Name       string `json:"name"`
	Address    string `json:"address"`
	Accepts    string `json:"accepts"` // as in kafka.security
	ClientCert string `json:"client_cert"`
}

// Certificate is a certificate that the node presents.
type Certificate struct {
	File    string    `json:"file"`
	Names   []string  `json:"names"`
	Expires time.Time `json:"expires"`
	Error   string    `json:"error,omitempty"` // the file cannot be read
}

// InsecureClient is a client without TLS or without a user.
type InsecureClient struct {
	Listener string    `json:"listener"`
	Address  string    `json:"address"`
	User     string    `json:"user"`
	TLS      bool      `json:"tls"`
	ClientID string    `json:"client_id"`
	Seen     time.Time `json:"seen"`
}

// Unprotected returns each way to the node's data that needs no TLS or no login, with the setting that closes it.
func (s *Security) Unprotected() []string {
	var all []string
	for _, l := range s.Listeners {
		accepts := strings.Split(l.Accepts, "+")
		for _, protocol := range accepts {
			switch {
			case protocol == "plaintext":
				all = append(all,
					fmt.Sprintf("listener %s accepts clients without TLS and without a login (%s)", l.Name, l.Accepts))
			case protocol == "sasl_plaintext":
				all = append(all, fmt.Sprintf("listener %s accepts clients without TLS (%s)", l.Name, l.Accepts))
			case protocol == "ssl" && l.ClientCert != "required":
				all = append(all,
					fmt.Sprintf("listener %s accepts clients without a login (%s, and kafka.client_cert is %s)", l.Name,
						l.Accepts, l.ClientCert))
			}
		}
	}
	if s.RaftTLS != "required" {
		all = append(all, fmt.Sprintf("raft.tls is %s: each program that reaches raft.listen can read and write "+
			"everything", s.RaftTLS))
	}
	if s.AdminSecurity != "users" {
		all = append(all, fmt.Sprintf("admin.security is %s: the admin port needs no login", s.AdminSecurity))
	}
	if s.ACLMode != "on" {
		all = append(all, fmt.Sprintf("the ACL mode is %s: ACLs refuse nothing", s.ACLMode))
	}
	return all
}

// CertificateFile is a file with certificates that a node uses.
type CertificateFile struct {
	Setting string `json:"setting"` // that names the file
	File    string `json:"file"`
	// Expires is the end of the certificate in use. For a file with CAs it is that of the CA that has signed the node's
	// certificate.
	Expires time.Time `json:"expires"`
	// DaysLeft is the number of whole days until then by the clock of the node. It is negative if the certificate has
	// expired.
	DaysLeft int `json:"days_left"`
	// Ending: the end is so near that the metric chronik_broker_certificate_problem is 1.
	Ending bool `json:"ending,omitempty"`
	// Problem is the reason why the node does not use the present content of the file. It uses the last good one.
	Problem string `json:"problem,omitempty"`
}

// RefusedCertificate is a certificate that another node refuses, so the two nodes are not connected.
type RefusedCertificate struct {
	Node   int32  `json:"node"`       // that has the certificate
	By     int32  `json:"refused_by"` // the other one
	Reason string `json:"reason"`
}

// RefusedText names the nodes that refuse certificates, and has the advice. Both texts are empty if there are none. The
// refused nodes run, so advice about nodes that are away would be wrong.
func RefusedText(all []RefusedCertificate) (text, advice string) {
	by, reasons := map[int32][]int32{}, map[int32]string{} // by the node that has the certificate
	for _, r := range all {
		if !slices.Contains(by[r.Node], r.By) {
			by[r.Node] = append(by[r.Node], r.By)
			reasons[r.Node] = r.Reason
		}
	}
	var parts []string
	var owners []int32
	for _, node := range slices.Sorted(maps.Keys(by)) {
		who := by[node]
		if len(who) == 1 && len(by[who[0]]) > 1 {
			continue // several nodes refuse the other end, so the fault is there
		}
		verb := "refuse"
		if len(who) == 1 {
			verb = "refuses"
		}
		slices.Sort(who)
		parts = append(parts, fmt.Sprintf("%s %s the TLS certificate of node %d: %s", nodeNames(who), verb, node,
			reasons[node]))
		owners = append(owners, node)
	}
	if len(parts) == 0 {
		return "", ""
	}
	return strings.Join(parts, "; "), "these nodes run, and no disk is lost: correct the files of tls.cert on " +
		nodeNames(owners) +
		", or tls.ca at the other end; 'chronik cert show FILE' shows who signed a certificate"
}

func nodeNames(ids []int32) string {
	text := make([]string, len(ids))
	for i, id := range ids {
		text[i] = fmt.Sprintf("node %d", id)
	}
	return strings.Join(text, " and ")
}

// ACL is an ACL in words.
type ACL struct {
	Permission string `json:"permission"`
	Principal  string `json:"principal"`
	Operation  string `json:"operation"`
	Resource   string `json:"resource"`
	Name       string `json:"name"`
	Pattern    string `json:"pattern"`
	Host       string `json:"host"`
}

// Quota has the limits of clients. "*" stands for each name that has no quota of its own.
type Quota struct {
	User     string             `json:"user,omitempty"`
	ClientID string             `json:"client_id,omitempty"`
	IP       string             `json:"ip,omitempty"`
	Limits   map[string]float64 `json:"limits"`
}
