package admin

import (
	"context"
	"net/http"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
)

// Mirrors are the mirrors of a cluster. Package mirror documents the methods.
type Mirrors interface {
	// Allows returns an error unless the client may create and change mirrors.
	Allows(c *acl.Client) error
	List(ctx context.Context) []api.Mirror
	Status(ctx context.Context, name string, topics []string, details bool) (api.Mirror, error)
	Check(ctx context.Context, name string, req api.MirrorCheckRequest) (api.MirrorCheck, error)
	Create(ctx context.Context, name string, req api.NewMirror) (api.MirrorPlan, error)
	Alter(ctx context.Context, name string, set api.MirrorSettings) (api.MirrorPlan, error)
	Delete(ctx context.Context, name string, dry, acceptLoss bool) (api.MirrorChanged, error)
	Pause(ctx context.Context, name string, a api.MirrorAction) (api.MirrorChanged, error)
	Resume(ctx context.Context, name string, a api.MirrorAction) (api.MirrorChanged, error)
	Promote(ctx context.Context, name string, a api.MirrorAction) (api.MirrorChanged, error)
	Failover(ctx context.Context, name string, a api.MirrorAction) (api.MirrorChanged, error)
	Recopy(ctx context.Context, name string, a api.MirrorAction) (api.MirrorChanged, error)
	Revert(ctx context.Context, name string, a api.MirrorAction) (api.MirrorChanged, error)
	Verify(ctx context.Context, name, topic string) ([]api.Verified, error)
}

// withMirrors lets a handler use the mirrors.
func withMirrors(mirrors func() (Mirrors, error)) backend[Mirrors] {
	return func(a *nodeAPI, w http.ResponseWriter, r *http.Request, do work[Mirrors]) {
		m, err := mirrors()
		if err != nil {
			writeError(w, err)
			return
		}

		if r.Method == http.MethodPost {
			if err := m.Allows(userOf(r.Context())); err != nil {
				a.node.Audit.RefusedNonSuperuser(userOf(r.Context()), r.Method+" "+r.URL.Path)
				refuse(w, err.Error(), http.StatusForbidden)
				return
			}
		}
		using(m)(a, w, r, do)
	}
}

// MirrorRoutes returns the routes of mirrors. mirrors returns an error while the node starts.
func MirrorRoutes(mirrors func() (Mirrors, error)) []Route {
	with := withMirrors(mirrors)
	return []Route{
		handle(with, listMirrors),
		handle(with, getMirror),
		handle(with, createMirror),
		handle(with, checkMirror),
		handle(with, alterMirror),
		handle(with, pauseMirror),
		handle(with, resumeMirror),
		handle(with, promoteMirror),
		handle(with, promoteKeepingSource),
		handle(with, revertMirror),
		handle(with, failOverMirror),
		handle(with, recopyMirror),
		handle(with, verifyMirror),
		handle(with, deleteMirror),
	}
}

func listMirrors(ctx context.Context, m Mirrors, _ adminapi.ListMirrors) (api.MirrorList, error) {
	return api.MirrorList{Mirrors: m.List(ctx)}, nil
}

func getMirror(ctx context.Context, m Mirrors, r adminapi.GetMirror) (api.Mirror, error) {
	return m.Status(ctx, r.Mirror, r.Topics, r.Details)
}

func createMirror(ctx context.Context, m Mirrors, r adminapi.CreateMirror) (api.MirrorPlan, error) {
	return m.Create(ctx, r.Mirror, api.NewMirror{
		MirrorSettings: settingsOf(r.From, r.MirrorSettings), Open: r.Open, Replace: r.Replace, DryRun: r.DryRun,
	})
}

func checkMirror(ctx context.Context, m Mirrors, r adminapi.CheckMirror) (api.MirrorCheck, error) {
	return m.Check(ctx, r.Mirror, api.MirrorCheckRequest{Topics: r.Topics, Steps: r.Steps, AbortOpen: r.AbortOpen})
}

func alterMirror(ctx context.Context, m Mirrors, r adminapi.AlterMirror) (api.MirrorPlan, error) {
	return m.Alter(ctx, r.Mirror, settingsOf(r.From, r.MirrorSettings))
}

func pauseMirror(ctx context.Context, m Mirrors, r adminapi.PauseMirror) (api.MirrorChanged, error) {
	return onTopics(ctx, m.Pause, r.MirrorTopics, api.MirrorAction{DryRun: r.DryRun})
}

func resumeMirror(ctx context.Context, m Mirrors, r adminapi.ResumeMirror) (api.MirrorChanged, error) {
	return onTopics(ctx, m.Resume, r.MirrorTopics, api.MirrorAction{AcceptLoss: r.AcceptLoss, DryRun: r.DryRun})
}

func promoteMirror(ctx context.Context, m Mirrors, r adminapi.PromoteMirror) (api.MirrorChanged, error) {
	return onTopics(ctx, m.Promote, r.MirrorTopics, promotionOf(r.Promotion, r.DryRun))
}

func promoteKeepingSource(ctx context.Context, m Mirrors, r adminapi.PromoteKeepingSource) (api.MirrorChanged, error) {
	action := promotionOf(r.Promotion, r.DryRun)
	action.KeepSource = new(seconds(r.KeepSeconds))
	return onTopics(ctx, m.Promote, r.MirrorTopics, action)
}

func revertMirror(ctx context.Context, m Mirrors, r adminapi.RevertMirror) (api.MirrorChanged, error) {
	action := api.MirrorAction{Timeout: seconds(*r.TimeoutSeconds), DryRun: r.DryRun}
	return onTopics(ctx, m.Revert, r.MirrorTopics, action)
}

func failOverMirror(ctx context.Context, m Mirrors, r adminapi.FailOverMirror) (api.MirrorChanged, error) {
	return onTopics(ctx, m.Failover, r.MirrorTopics, api.MirrorAction{AcceptLoss: r.AcceptLoss, DryRun: r.DryRun})
}

func recopyMirror(ctx context.Context, m Mirrors, r adminapi.RecopyMirror) (api.MirrorChanged, error) {
	return onTopics(ctx, m.Recopy, r.MirrorTopics, api.MirrorAction{DryRun: r.DryRun})
}

func verifyMirror(ctx context.Context, m Mirrors, r adminapi.VerifyMirror) (api.Verification, error) {
	all, err := m.Verify(ctx, r.Mirror, r.Topic)
	return api.Verification{Partitions: all}, err
}

func deleteMirror(ctx context.Context, m Mirrors, r adminapi.DeleteMirror) (api.MirrorChanged, error) {
	return m.Delete(ctx, r.Mirror, r.DryRun, r.AcceptLoss)
}

func seconds(n int64) time.Duration { return time.Duration(n) * time.Second }

func settingsOf(from []string, r adminapi.MirrorSettings) api.MirrorSettings {
	// An empty value stands for an empty list, and nil for one that stays as it is.
	list := func(values []string) []string {
		return slices.DeleteFunc(values, func(v string) bool { return v == "" })
	}
	set := api.MirrorSettings{
		From: list(from), Topics: list(r.Topics), Exclude: list(r.Exclude), Groups: list(r.Groups),
		Resolve: list(r.Resolve), MaxRate: r.MaxRate, Forward: r.Forward,
	}
	if r.GroupWaitSeconds != nil {
		set.GroupWait = new(seconds(*r.GroupWaitSeconds))
	}
	return set
}

func promotionOf(r adminapi.Promotion, dryRun bool) api.MirrorAction {
	return api.MirrorAction{
		Timeout: seconds(*r.TimeoutSeconds), AbortOpen: r.AbortOpen, CloseSource: r.CloseSource,
		AcceptLoss: r.AcceptLoss, DryRun: dryRun,
	}
}

// onTopics carries out an action on the chosen topics of a mirror.
func onTopics(
	ctx context.Context, act func(context.Context, string, api.MirrorAction) (api.MirrorChanged, error),
	chosen adminapi.MirrorTopics, action api.MirrorAction,
) (api.MirrorChanged, error) {
	if chosen.All == (len(chosen.Topics) > 0) {
		return api.MirrorChanged{}, invalidf("want either topic=NAME or all=true")
	}
	action.Topics = chosen.Topics
	action.All = chosen.All
	return act(ctx, chosen.Mirror, action)
}
