package admin

import (
	"context"
	"net/http"
	"net/netip"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
)

// Limits of the texts in a complaint.
const (
	maxProbeName = 64
	maxAddress   = 300
)

// sender is the node together with the address from which a request has come.
type sender struct {
	node Source
	addr netip.Addr
}

// withSender is withNode for a handler that needs the sender's address.
func withSender(s *Server, w http.ResponseWriter, r *http.Request, do work[sender]) {
	withNode(s, w, r, func(ctx context.Context, src Source) (any, error) { return do(ctx, sender{src, addrOf(r)}) })
}

func complain(ctx context.Context, from sender, r adminapi.Complain) (none api.ComplaintReceipt, _ error) {
	switch {
	case len(r.Probe) > maxProbeName:
		return none, api.Errorf(api.ErrInput, "probe has %d bytes: want at most %d", len(r.Probe), maxProbeName)
	case len(r.Address) > maxAddress:
		return none, api.Errorf(api.ErrInput, "address has %d bytes: want at most %d", len(r.Address), maxAddress)
	case r.DryRun:
		return none, nil
	}
	return from.node.Complain(ctx, r.Node, api.Complaint{
		Probe: r.Probe, From: from.addr.String(), Address: r.Address, FailingMs: r.FailingMs, Reached: int(r.Reached),
	})
}
