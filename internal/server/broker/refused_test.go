package broker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/security/certs/certstest"
)

// TestForeignCertificateBetweenNodes replaces the files of a node by those of another CA: the node goes on with the old
// pair. If it is restarted, it does not start. A node that an older release has started with them is refused, and the
// messages name the certificate.
func TestForeignCertificateBetweenNodes(t *testing.T) {
	ca, foreign := certstest.New(t), certstest.New(t)
	c := newPair(t)
	for i := 1; i <= 2; i++ {
		c.cfg[i].Raft.TLS = "required"
		c.cfg[i].TLS.Cert, c.cfg[i].TLS.Key = ca.Node(ident.NodeID(i))
		c.cfg[i].TLS.CA = ca.File
	}
	c.start(1, 2)
	c.serving(1, 2)
	cert, key := foreign.Node(2)
	for from, to := range map[string]string{cert: c.cfg[2].TLS.Cert, key: c.cfg[2].TLS.Key} {
		data, err := os.ReadFile(from)
		if err == nil {
			err = os.WriteFile(to, data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	c.b[2].certs.Reloader.Read()
	files := c.b[2].certs.Files()
	if len(files) != 2 || !strings.Contains(files[1].Problem, c.cfg[2].TLS.Cert) {
		t.Errorf("%+v", files)
	}
	c.produce(0, 10)
	c.stop(2)
	if _, err := Start(t.Context(), Options{Config: c.cfg[2]}); err == nil ||
		!strings.Contains(err.Error(), "the other nodes would refuse this node") {
		t.Errorf("started: %v", err)
	}
	c.cfg[2].TLS.CA = foreign.File // then the certificate fits to the settings of node 2, but not to those of node 1
	c.start(2)
	for i, want := range map[int]string{
		1: "refuses the TLS certificate of node 2", 2: "refuses the TLS certificate of node 1",
	} {
		eventually(t, "the certificate is named as the reason", func() error {
			err := view{c.b[i]}.Ready()
			if err == nil || !strings.Contains(err.Error(), want) {
				return fmt.Errorf("node %d: %w", i, errors.Join(err, errors.New("want "+want)))
			}
			if strings.Contains(err.Error(), "empty data directory") {
				t.Errorf("node %d gives dangerous advice: %v", i, err)
			}
			return nil
		})
	}
}

// TestStartWhileCAIsReplaced starts a node whose own tls.ca lacks the CA of its certificate already. It starts while
// another node accepts the certificate, as with an older release.
func TestStartWhileCAIsReplaced(t *testing.T) {
	old, next := certstest.New(t), certstest.New(t)
	both := filepath.Join(t.TempDir(), "both.crt")
	var text []byte
	for _, file := range []string{old.File, next.File} {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, data...)
	}
	if err := os.WriteFile(both, text, 0o600); err != nil {
		t.Fatal(err)
	}
	c := newPair(t)
	for i, ca := range map[int]*certstest.CA{1: next, 2: old} {
		c.cfg[i].Raft.TLS = "required"
		c.cfg[i].TLS.Cert, c.cfg[i].TLS.Key = ca.Node(ident.NodeID(i))
	}
	c.cfg[1].TLS.CA, c.cfg[2].TLS.CA = both, next.File
	if _, err := Start(t.Context(), Options{Config: c.cfg[2]}); err == nil {
		t.Error("started without a node that accepts the certificate")
	}
	c.start(1, 2)
	c.serving(1, 2)
	if c.b[2].certs.Identity.Warning() == "" {
		t.Error("no doubt is reported")
	}
}
