package broker

import (
	"context"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/peers"
	"chronik/internal/server/admin"
	"chronik/internal/server/complaints"
)

// complaintService takes the reports of probes that do not reach this node.
type complaintService struct{ box *complaints.Box }

func addComplaints(n *node, self peers.Self, server *kafkaServer) *complaintService {
	s := &complaintService{complaints.New(self, server.wire.Heard)}
	s.box.AddMethods(n.methods)
	n.addRoutes(admin.ComplaintRoutes(s.passOn)...)
	n.health.AddFacts(func(r *api.Replicas) { r.Unreached = s.box.Addresses() })
	return s
}

// passOn is an admin.ComplainFunc.
func (s *complaintService) passOn(ctx context.Context, node int32, c api.Complaint) (api.ComplaintReceipt, error) {
	return s.box.PassOn(ctx, ident.NodeID(node), c)
}
