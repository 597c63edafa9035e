package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Certificate is a certificate that the node presents.
type Certificate struct {
	File    string    `json:"file"`
	Names   []string  `json:"names"`
	Expires time.Time `json:"expires"`
	Error   string    `json:"error,omitempty"` // the file cannot be read
}

// CertificateFile is a file with certificates that a node uses.
type CertificateFile struct {
	Setting string `json:"setting"` // that names the file
	File    string `json:"file"`
	// Expires is the end of the certificate in use. For a file with CAs it is that of the CA that has signed the node's
	// certificate. If the file has a CA above it that ends earlier, that end counts.
	Expires time.Time `json:"expires"`
	// CA is the subject of the certificate that ends then, if it is that of a CA.
	CA string `json:"ca,omitempty"`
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
		", or tls.ca at the other end; 'chronik cert describe FILE' shows who signed a certificate"
}

func nodeNames(ids []int32) string {
	text := make([]string, len(ids))
	for i, id := range ids {
		text[i] = fmt.Sprintf("node %d", id)
	}
	return strings.Join(text, " and ")
}
