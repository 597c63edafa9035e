package devcluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cli/devnode"
	"chronik/internal/server/broker"
)

// Action is a command of 'chronik dev', and a route of the control server.
type Action struct {
	Name, Summary string
	// Params are the parameters over HTTP. On the command line, node is the argument, and the others are flags.
	Params []string
	do     func(*request, context.Context) error
}

// ofNode returns the parameters that select a node, and more.
func ofNode(more ...string) []string {
	return append([]string{"node", "topic", "partition", "group"}, more...)
}

const failNext = "fail-next"

var failureParams = []string{"request", "error", "count"}

// Actions are all that a test can do to a cluster. TestEachLanguageHasAll in package dev wants each in four languages.
var Actions = []Action{
	{"kill", "kill node N with SIGKILL", ofNode(), (*request).kill},
	{"restart", "start node N again, without faults; kill it first if it runs", ofNode("wait"), (*request).restart},
	{"wipe", "remove the data of node N, which must not run", ofNode(), (*request).wipe},
	{"freeze", "stop the process of node N; its connections stay open", ofNode(), (*request).freeze},
	{"cut-off", "isolate node N from the others: a network partition", ofNode("clients"), (*request).cutOff},
	{"slow-down", "delay all that clients and other nodes send to node N", ofNode("delay"), (*request).slowDown},
	{failNext, "answer the next Kafka request of a kind with an error code", failureParams, (*request).failNext},
	{"assert-fired", "fail unless each error of fail-next has fired", []string{"wait"}, (*request).assertFired},
	{"heal", "undo freeze, cut-off and slow-down of node N; without N, also fail-next", ofNode(), (*request).heal},
	{"reset", "heal all nodes, start the dead ones, and wait until all are ready", nil, (*request).reset},
	{"move-leader", "move the leader of a partition", []string{"topic", "partition", "to"}, (*request).move},
	{"move-coordinator", "move the coordinator of a group", []string{"group", "to"}, (*request).move},
}

// The defaults of the parameters delay and wait, and the limit of delay.
const (
	DefaultDelay = 200 * time.Millisecond
	DefaultWait  = 10 * time.Second
	maxDelay     = time.Minute
)

// Fields are the fields of an answer in JSON.
type Fields map[string]any

// Result describes what an action has done.
type Result struct {
	Fields Fields
	Text   string
	// Notes are lines for the user. They may also come with an error.
	Notes string
	// Warnings name the injected errors that a test has not used. They may also come with an error.
	Warnings []string
}

// request is one use of an Action.
type request struct {
	Result
	cluster *Cluster
	given   url.Values
	tests   tests

	node, to    int
	subject     broker.Subject
	delay, wait time.Duration
	clients     bool
	count       int
}

// Do carries out the action on the cluster in dir, and returns when it is in effect. Any number of goroutines and
// processes may call it at the same time. An error about the parameters matches api.ErrInput.
//
// callers name the tests for which the action is done. Then heal, reset and assert-fired leave out the faults of others.
func (a Action) Do(ctx context.Context, dir string, params url.Values, callers ...string) (Result, error) {
	r, err := a.parseParams(params)
	if err != nil {
		return Result{}, api.Mark(err, api.ErrInput)
	}
	if r.cluster, err = Load(dir); err != nil {
		return Result{}, err
	}
	r.tests = callers
	err = a.do(r, ctx)
	return r.Result, err
}

// parseParams refuses all that is unknown, empty or ambiguous, because that could select another node.
func (a Action) parseParams(params url.Values) (*request, error) {
	r := &request{given: params, delay: DefaultDelay, wait: DefaultWait, count: 1}
	for _, name := range slices.Sorted(maps.Keys(params)) {
		switch {
		case !slices.Contains(a.Params, name):
			return nil, fmt.Errorf("%s has no parameter %q; it has %q", a.Name, name, a.Params)
		case len(params[name]) != 1:
			return nil, fmt.Errorf("%s is given more than once", name)
		}
		if want := r.set(name, params.Get(name)); want != "" {
			return nil, fmt.Errorf("%s %q: want %s", name, params.Get(name), want)
		}
	}
	var possible, chosen []string
	for _, name := range []string{"node", "topic", "group"} {
		if slices.Contains(a.Params, name) {
			possible = append(possible, "a "+name)
		}
		if params.Has(name) {
			chosen = append(chosen, "a "+name)
		}
	}
	switch {
	case len(chosen) > 1:
		return nil, fmt.Errorf("%s are given: want only one of them", strings.Join(chosen, " and "))
	case params.Has("partition") && !params.Has("topic"):
		return nil, errors.New("a partition needs a topic")
	case len(chosen) == 0 && len(possible) > 0 && a.Name != "heal":
		return nil, fmt.Errorf("%s needs %s", a.Name, strings.Join(possible, " or "))
	case a.Name == failNext:
		return r, r.checkFailure()
	}
	return r, nil
}

// set sets a parameter. If the text is wrong, it returns what is wanted.
func (r *request) set(name, text string) (want string) {
	number, err := strconv.ParseInt(text, 10, 32)
	want = "a number"
	switch name {
	case "node":
		r.node = int(number)
	case "to":
		r.to = int(number)
	case "partition":
		r.subject.Partition = int32(number)
	case "topic":
		r.subject.Topic, want, err = text, "a name", nil
	case "group":
		r.subject.Group, want, err = text, "a name", nil
	case "request", "error":
		want, err = "a name", nil
	case "count":
		r.count, want = int(number), fmt.Sprintf("a number from 1 to %d", devnode.MaxFailures)
	case "clients":
		want = "true or false"
		r.clients, err = strconv.ParseBool(text)
	case "wait":
		want = "a duration such as 10s"
		r.wait, err = time.ParseDuration(text)
	case "delay":
		want = "a duration from 1ms to 1m, such as 200ms"
		r.delay, err = time.ParseDuration(text)
	}
	if err != nil || text == "" || r.delay < time.Millisecond || r.delay > maxDelay ||
		r.count < 1 || r.count > devnode.MaxFailures {
		return want
	}
	return ""
}

func (r *request) answer(fields Fields, format string, args ...any) {
	r.Fields, r.Text = fields, fmt.Sprintf(format, args...)
}

// refusef returns an error for a request that the cluster's present state does not allow.
func refusef(format string, args ...any) error { return api.Errorf(api.ErrRefused, format, args...) }
