package broker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/confirm"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/fence"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/server/admin"
)

// This file opens the node's confirm.Gate, and takes the operator's answers (decision 69).

// methodChecked asks whether a node has found in the object store that the cluster has not gone back.
var methodChecked = peers.Method[struct{}, bool]{Name: "history.checked", Timeout: 2 * time.Second}

// gateLookEvery is the time between two looks at a closed gate.
const gateLookEvery = time.Second

// addConfirmMoved ends the wait of a cluster that has only new addresses. Its Kafka ports are closed meanwhile.
func addConfirmMoved(n *node, auditLog *audit.Log, cl *cluster) {
	n.addRoutes(admin.Handle(func(context.Context, adminapi.ConfirmMoved) (adminapi.ConfirmedMove, error) {
		waited, err := cl.member.ConfirmMove()
		return adminapi.ConfirmedMove{Waited: waited}, err
	}))

	n.control.HandleFunc("POST /confirm-moved", func(w http.ResponseWriter, _ *http.Request) {
		waited, err := cl.member.ConfirmMove()
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		auditLog.Changed(&acl.Client{Listener: "control", Local: true}, audit.Change{
			Operation: "ConfirmMoved", Resource: audit.Node, Name: fmt.Sprint(n.id), Text: "cluster confirm moved",
		})
		_ = json.NewEncoder(w).Encode(adminapi.ConfirmedMove{Waited: waited}) // the request may be repeated
	})
}

// historyCheck finds out whether the cluster has gone back.
type historyCheck struct {
	self peers.Self
	// fence is nil if the node writes to no object store.
	fence *fence.Fence
}

// addHistoryCheck opens the gate of a node that has registered, unless the cluster is a copy or was put back.
func addHistoryCheck(n *node, self peers.Self, limits *hostLimits, objects *objectStore) *historyCheck {
	h := &historyCheck{self, objects.fence}
	h.addNote(n, limits)
	if h.fence != nil {
		self.Gate.AddObjection(h.fence.Refusal)
	}

	// With an object store, the fence passes the gate.
	n.OnStart(func(context.Context) error {
		self.Gate.Begin()
		if !h.usesStore() {
			self.Gate.Pass()
		}
		return nil
	})
	methodChecked.Handle(n.methods, func(context.Context, struct{}) (bool, error) {
		return h.usesStore() && self.Gate.Err() == nil, nil
	})
	n.Go(h.askOthers)

	watch := &confirm.Watch{Gate: self.Gate, Node: n.id}
	n.health.AddCheck(watch.Look)
	n.Go(func(ctx context.Context) { h.logWait(ctx, watch) })

	n.addRoutes(admin.Handle(func(ctx context.Context, r adminapi.ConfirmRestored) (adminapi.ConfirmedRestore, error) {
		return whileServing(ctx, n, func(ctx context.Context) (adminapi.ConfirmedRestore, error) {
			return h.confirmRestored(ctx, r.ResumeRetention)
		})
	}))
	return h
}

func (h *historyCheck) usesStore() bool {
	return h.fence != nil && !h.self.Metadata.Image().IsStaging()
}

// askOthers passes the gate when another node has. A node that has run meanwhile knows that the cluster has not gone
// back, so a rolling restart does not depend on the object store.
func (h *historyCheck) askOthers(ctx context.Context) {
	hasChecked := func(r peers.Reply[bool]) bool { return r.Err == nil && r.Answer }
	for pause := time.Duration(0); !h.self.Gate.HasPassed() && task.Sleep(ctx, pause); pause = gateLookEvery {
		if slices.ContainsFunc(methodChecked.AskEach(ctx, h.self, h.self.Others(), struct{}{}), hasChecked) {
			h.self.Gate.Pass()
		}
	}
}

// logWait logs each new reason for a closed gate.
func (h *historyCheck) logWait(ctx context.Context, watch *confirm.Watch) {
	said := ""
	for range task.Every(ctx, gateLookEvery) {
		var p api.Problem
		if found := watch.Look(); len(found) > 0 {
			p = found[0].Problem
		}
		switch p.Text {
		case said:
		case "":
			h.self.Log.Info("the node no longer waits for the check of its history")
		default:
			h.self.Log.Warn(p.Text, "hint", p.Advice)
		}
		said = p.Text
	}
}

// errNoted closes the gate until the metadata has the effect of the operator's note.
var errNoted = errors.New("the data directory was put back, and the cluster has not stored that yet")

// addNote carries out 'chronik cluster confirm restored --data-dir'.
func (h *historyCheck) addNote(n *node, limits *hostLimits) {
	if !confirm.HasNote(limits.fs, n.cfg.Node.DataDir) {
		return
	}
	var stored atomic.Bool
	h.self.Gate.AddObjection(func() error {
		if stored.Load() {
			return nil
		}
		return errNoted
	})

	n.Go(n.runJob(jobs.Job{
		Name: "pause-retention", Retry: time.Second, MaxRetry: time.Minute, Needs: jobs.Majority,
		Failure: "the cluster has not stored yet that its disks were put back",
		Do: func(ctx context.Context) error {
			// An older cluster version cannot pause single topics, so the whole cluster waits.
			cmd := metadata.Command(h.self.Metadata.Image().Fence.Suspend())
			if h.self.Features.Supports(feature.PausedRetention) {
				cmd = &metadata.PauseRetention{At: h.self.Wall().UnixMilli()}
			}
			if _, err := h.self.Submit(ctx, cmd); err != nil {
				return err
			}
			if _, suspends := cmd.(*metadata.AdvanceFence); suspends && !h.self.Metadata.Image().Fence.IsUnconfirmed() {
				return errors.New("another node has replaced the fencing token")
			}

			if err := confirm.RemoveNote(limits.fs, n.cfg.Node.DataDir); err != nil {
				return err
			}
			stored.Store(true)
			return jobs.ErrDone
		},
	}))
}

var errCannotPause = hint.With(
	api.Errorf(api.ErrRefused, "retention cannot stay paused before the upgrade to release 0.11 is finalized"),
	"run 'chronik cluster upgrade finalize'; or raise the retention of the topics that you need, and add "+
		"--resume-retention")

// confirmRestored ends the wait of a cluster that was put back. Its retention stays paused, as after each restore.
func (h *historyCheck) confirmRestored(ctx context.Context, resume bool) (out adminapi.ConfirmedRestore, err error) {
	if err := h.self.ReadMetadata(ctx); err != nil {
		return out, fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	}
	if !resume && !h.self.Features.Supports(feature.PausedRetention) {
		return out, errCannotPause
	}

	// The pause comes first. After a crash between the steps, the cluster is still unconfirmed.
	pause := func() (err error) {
		if !resume {
			_, err = h.self.Submit(ctx, &metadata.PauseRetention{At: h.self.Wall().UnixMilli()})
		}
		return err
	}
	before := h.self.Metadata.Image()
	if h.usesStore() {
		err = h.fence.Confirm(ctx, pause)
	} else if err = pause(); err == nil && before.Fence.IsUnconfirmed() {
		_, err = h.self.Submit(ctx, before.Fence.Resume())
	}
	if err != nil && !errors.Is(err, api.ErrRefused) {
		err = api.Mark(err, api.ErrUnavailable)
	}
	if err != nil {
		return out, err
	}

	img := h.self.Metadata.Image()
	if img.Folder() != before.Folder() {
		out.Folder = img.Folder()
	}
	out.PausedTopics = len(img.Held())
	h.self.Log.Info("an operator has confirmed that the disks of the cluster were put back")
	return out, nil
}
