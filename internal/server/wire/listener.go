package wire

import (
	"crypto/tls"
	"crypto/x509"
	"net"

	"chronik/internal/security/acl"
)

// Listener describes an address at which a server accepts clients.
type Listener struct {
	Name string
	// Plaintext: connections without TLS are accepted.
	Plaintext bool
	// TLS accepts connections with TLS. Nil: none are accepted.
	TLS *tls.Config
	// User returns the user that a client's certificate names. Nil: certificates name no users.
	User func(*x509.Certificate) (string, error)
	// Explain returns the cause of a failed handshake in words. Nil: the text of the error.
	Explain func(error) string
}

// plaintext is the Listener of Serve.
var plaintext = &Listener{Name: acl.MainListener, Plaintext: true}

// Serve is ServeAs for the main listener without TLS.
func (s *Server) Serve(l net.Listener) error { return s.ServeAs(l, plaintext) }

func (l *Listener) explain(err error) string {
	if l.Explain == nil {
		return err.Error()
	}
	return l.Explain(err)
}
