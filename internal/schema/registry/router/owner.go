package router

import (
	"context"
	"fmt"
	"net/http"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/schema/registry"
)

// OwnsTopic asks the leader whether Chronik's registry has taken its topic over.
func (l *Link) OwnsTopic(ctx context.Context) (bool, error) {
	a := l.Ask(ctx, &registry.Request{Method: http.MethodGet, Path: "/chronik/state", Local: true})
	var answer struct {
		Writer  string `json:"writer"`
		Message string `json:"message"`
	}
	if err := codec.UnmarshalJSON(a.Body, &answer); err != nil {
		return false, err
	}
	if a.Status != http.StatusOK {
		return false, fmt.Errorf("the schema registry does not answer: %s", answer.Message)
	}
	return answer.Writer == "chronik", nil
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
	return []api.GroupProblem{{Problem: api.Problem{
		Kind: "schemas_lost", Level: api.LevelError, Text: registry.LossText, Advice: registry.LossAdvice,
		RaftGroups: []string{p.Name()},
	}}}
}
