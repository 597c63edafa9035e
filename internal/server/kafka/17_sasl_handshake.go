package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/server/usage"
	"chronik/internal/server/wire"
)

// SaslHandshake: versions 0 and 1.
//
//	v1  SaslAuthenticate follows, in place of bare SASL tokens
//
// At an address without logins, the answer is that of a Kafka broker there: no mechanism, and an error after which
// clients give up.

func saslHandshake(
	h *connectionRequests, _ context.Context, conn *connState, r *wire.Request, req *kmsg.SASLHandshakeRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.SASLHandshakeResponse)
	offered, err := conn.wire.BeginLogin(req.Mechanism, req.Version == 0)
	id := usage.Shortened(r.ClientID)
	switch {
	case err == nil:
	case errors.Is(err, wire.ErrNoLogins):
		if r.NoteClientError("SASL at an address without authentication") {
			h.log.Warn("refused a client that wants to authenticate with SASL: its security.protocol must "+
				"be PLAINTEXT or SSL", "client", clientHost(r), "client_id", id)
		}
	case r.NoteClientError("wrong sasl.mechanism"):
		h.log.Warn("refused a client that wants to authenticate", "client", clientHost(r), "client_id", id,
			"mechanism", usage.Shortened(req.Mechanism), "offered", offered, "err", err)
	}
	if err != nil {
		h.record.LoginFailed(r.Client(), "", req.Mechanism, err.Error())
	}
	resp.ErrorCode = h.code(r.Key, loginError(err))
	resp.SupportedMechanisms = append([]string{}, offered...)
	return resp
}
