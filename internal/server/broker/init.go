package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/server/admin"
)

// initializer answers 'chronik cluster init'.
type initializer struct {
	node    *node
	audit   *audit.Log
	store   *storage
	cluster *cluster
	ready   func() error
}

// addInit also has the operation on the control socket, because a cluster without users accepts no login.
func addInit(n *node, auditLog *audit.Log, store *storage, cl *cluster, status *statusService) {
	i := &initializer{node: n, audit: auditLog, store: store, cluster: cl, ready: status.view.Ready}
	n.addRoutes(admin.Handle(i.init))
	admin.HandleLocal(n.control, i.initLocally)
}

func (i *initializer) init(ctx context.Context, r adminapi.InitCluster) (adminapi.InitResult, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(r.WaitSeconds)*time.Second)
	defer cancel()
	defer context.AfterFunc(i.node.Life(), cancel)()

	founded, err := i.cluster.member.Init(ctx)
	if err != nil && ctx.Err() != nil {
		err = hint.With(api.Errorf(api.ErrRefused, "nothing was founded: %s", i.node.starting()),
			"if a node has run before, mount the volumes of all nodes, and found nothing; otherwise repeat the request "+
				"when all nodes of cluster.peers run and reach each other")
	}
	result := adminapi.InitResult{ClusterID: i.store.dataDir.ClusterID(), Founded: founded}
	if !founded {
		return result, err
	}

	// The caller's next step is a client, which must find all nodes.
	for err = i.serving(); err != nil; err = i.serving() {
		if !task.Sleep(ctx, 50*time.Millisecond) {
			return result, hint.With(fmt.Errorf("cluster %s is founded, but does not serve clients yet: %w",
				result.ClusterID, err), "'chronik health --wait 1m' waits for that")
		}
	}
	return result, nil
}

// serving returns nil once this node is ready, and all founders have registered their addresses.
func (i *initializer) serving() error {
	if err := i.ready(); err != nil {
		return errors.New(err.Error()) // without its class, which would decide the response's status
	}
	img := i.cluster.self.Metadata.Image()
	for _, founder := range i.store.dataDir.Genesis().Members {
		if b := img.Broker(founder.Node); b == nil || b.KafkaHost == "" {
			return fmt.Errorf("node %d has not registered", founder.Node)
		}
	}
	return nil
}

// initLocally writes the audit line that the admin port writes by itself.
func (i *initializer) initLocally(ctx context.Context, r adminapi.InitCluster) (adminapi.InitResult, error) {
	result, err := i.init(ctx, r)
	if result.Founded {
		i.audit.Changed(&acl.Client{Listener: "control", Local: true},
			audit.Change{Operation: "InitCluster", Resource: audit.Cluster, Text: "found cluster " + result.ClusterID})
	}
	return result, err
}
