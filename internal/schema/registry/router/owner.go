package router

import (
	"context"
	"fmt"
	"net/http"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/base/finding"
	"chronik/internal/cluster/metadata"
	"chronik/internal/schema/registry"
)

// topicState is a part of the registry's answer about its topic.
type topicState struct {
	Writer  string `json:"writer"`
	MaxID   int32  `json:"max_id"`
	Message string `json:"message"`
}

func (l *Link) topicState(ctx context.Context) (state topicState, _ error) {
	a := l.Ask(ctx, &registry.Request{Method: http.MethodGet, Path: "/chronik/state", Local: true})
	if err := codec.UnmarshalJSON(a.Body, &state); err != nil {
		return state, err
	}
	if a.Status != http.StatusOK {
		return state, fmt.Errorf("the schema registry does not answer: %s", state.Message)
	}
	return state, nil
}

// OwnsTopic asks the leader whether Chronik's registry has taken its topic over.
func (l *Link) OwnsTopic(ctx context.Context) (bool, error) {
	state, err := l.topicState(ctx)
	return state.Writer == "chronik", err
}

// RetireIDs notes the highest id of the topic in the metadata, so that a later topic gives none of them again.
func (l *Link) RetireIDs(ctx context.Context) error {
	state, err := l.topicState(ctx)
	if err != nil || state.MaxID <= l.opt.Metadata.Image().SchemaIDFloor {
		return err
	}
	_, err = l.opt.Submit(ctx, &metadata.RaiseSchemaIDFloor{ID: state.MaxID})
	return err
}

// Problems reports lost schemas, if this node leads their topic. The problem is that of no group.
func (l *Link) Problems() []api.GroupProblem {
	p := l.partition()
	if p == nil {
		return nil
	}
	if r := l.opt.Schemas.Get(p.RaftGroup); r == nil || !r.Lost() {
		return nil
	}
	lost := finding.SchemasLost.In(p.Name()).Advise(registry.LossAdvice).Text(registry.LossText)
	return []api.GroupProblem{{Problem: lost}}
}
