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

// ComplainFunc passes the complaint of a probe on to the node that it is about.
type ComplainFunc func(ctx context.Context, node int32, c api.Complaint) (api.ComplaintReceipt, error)

// ComplaintRoutes returns the route for probes.
func ComplaintRoutes(passOn ComplainFunc) []Route {
	withSender := func(a *nodeAPI, w http.ResponseWriter, r *http.Request, do work[sender]) {
		using(sender{passOn, addrOf(r)})(a, w, r, do)
	}
	return []Route{handle(backend[sender](withSender), complain)}
}

// sender is the service together with the address from which a request has come.
type sender struct {
	passOn ComplainFunc
	addr   netip.Addr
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
	return from.passOn(ctx, r.Node, api.Complaint{
		Probe: r.Probe, From: from.addr.String(), Address: r.Address, FailingMs: r.FailingMs, Reached: int(r.Reached),
	})
}
