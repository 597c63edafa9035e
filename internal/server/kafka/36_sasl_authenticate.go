package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/server/wire"
)

// SaslAuthenticate: versions 0 to 2.
//
//	v1  time until the client must log in again (KIP-368)
//	v2  flexible
//
// Clients send it after a successful SaslHandshake, once for each SASL token. After an error, the connection ends.

func saslAuthenticate(
	h *connectionRequests, _ context.Context, conn *connState, r *wire.Request, req *kmsg.SASLAuthenticateRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	resp.SASLAuthBytes = []byte{}
	answer, rest, err := conn.wire.NextToken(req.SASLAuthBytes)
	if err = loginError(err); err != nil {
		r.NoteClientError("failed authentication") // the audit log has the line
		resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), message(err)
		return resp
	}
	resp.SASLAuthBytes, resp.SessionLifetimeMillis = append(resp.SASLAuthBytes, answer...), rest.Milliseconds()
	return resp
}
