package registry

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/security/acl"
)

// This file answers Chronik's own requests: for the state of the topic, and the takeover.

// state is the answer to both.
type state struct {
	Writer   string   `json:"writer"`
	Subjects int      `json:"subjects"`
	Versions int      `json:"versions"`
	Findings []string `json:"findings"`
	// MaxID is the highest id that a schema in the topic has ever had, in any context.
	MaxID int32 `json:"max_id,omitempty"`
	// HighestID is only in a request that accepts the loss of schemas, and in its answer.
	HighestID int32 `json:"highest_id,omitempty"`
}

// The writers of the topic. An unused one belongs to the first that writes.
const (
	writerNone      = "none"
	writerProducers = "producers"
	writerChronik   = "chronik"
)

// maxFindings bounds the findings of an answer.
const maxFindings = 1000

// parseFor is how long a request for the state parses schemas. The next one goes on.
const parseFor = 2 * time.Second

func getState(c *call) (any, error) {
	if err := c.needsOnCluster(acl.Describe); err != nil {
		return nil, err
	}
	return c.state(true)
}

func (c *call) state(parse bool) (*state, error) {
	sum := c.view.summary()
	st := &state{Writer: writerNone, Versions: sum.versions, MaxID: sum.accepted.Floor}
	for _, id := range c.view.highest() {
		st.MaxID = max(st.MaxID, id)
	}
	switch {
	case sum.owner == c.topicID:
		st.Writer = writerChronik
	case sum.used:
		st.Writer = writerProducers
	}
	st.Findings = slices.Concat(c.opt.Cluster.Findings(), sum.unreadable, c.view.sharedIDs())
	if c.lost() {
		st.Findings = slices.Insert(st.Findings, 0, "Some "+LossText+": "+LossAdvice+".")
	}
	var newest []*version
	for _, s := range c.view.list(func(string) bool { return true }) {
		st.Findings = append(st.Findings, c.findingsOf(&s)...)
		if live := s.selected(false); len(live) > 0 {
			newest = append(newest, live[len(live)-1])
		}
	}
	st.Subjects = len(newest)
	if parse {
		invalid, err := c.invalid(newest)
		if err != nil {
			return nil, err
		}
		st.Findings = append(st.Findings, invalid...)
	}
	if n := len(st.Findings); n > maxFindings {
		st.Findings = append(st.Findings[:maxFindings], fmt.Sprintf("There are %d more findings.", n-maxFindings))
	}
	st.Findings = append([]string{}, st.Findings...)
	return st, nil
}

// sharedIDs describes the ids that have two schemas.
func (w *view) sharedIDs() (findings []string) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	for _, context := range w.contexts {
		for id, users := range context.users {
			if i := slices.IndexFunc(users, func(v *version) bool { return v.hash != users[0].hash }); i > 0 {
				findings = append(findings, fmt.Sprintf("The id %d has two schemas: %v, which counts, and %v.", id,
					users[0].slot, users[i].slot))
			}
		}
	}
	slices.Sort(findings)
	return findings
}

// findingsOf describes the missing references and unknown settings of a subject.
func (c *call) findingsOf(s *subject) (findings []string) {
	add := func(format string, args ...any) { findings = append(findings, fmt.Sprintf(format, args...)) }
	for _, v := range s.versions {
		for _, ref := range v.references {
			if place := ref.target(s.name); c.view.at(place) == nil {
				add("Version %d of %s refers to %v, which does not exist.", v.number, s.name, place)
			}
		}
	}
	if names := unknownFields(s.config); len(names) > 0 {
		add("The config of %s has %s, which this registry cannot apply.", settingsOf(s.name),
			strings.Join(names, " and "))
	}
	if mode := s.mode.text("mode"); s.mode != nil && !slices.Contains(modes, mode) {
		add("The mode of %s is %q, which this registry takes for READONLY.", settingsOf(s.name), mode)
	}
	return findings
}

// invalid describes the versions that cannot be parsed.
func (c *call) invalid(versions []*version) (findings []string, err error) {
	short := *c
	ctx, cancel := context.WithTimeout(c.ctx, parseFor)
	defer cancel()
	short.ctx = ctx
	for i, v := range versions {
		switch _, err := short.formsOf(v); {
		case invalidSchema.in(err):
			findings = append(findings, fmt.Sprintf("Clients can read %v, but no new version can be compared with "+
				"it: %v.", v.slot, err))
		case err != nil && ctx.Err() != nil:
			return append(findings, fmt.Sprintf("%d subjects are not parsed yet: ask again.", len(versions)-i)), nil
		case err != nil:
			return nil, err
		}
	}
	return findings, nil
}

func putWriter(c *call) (any, error) {
	if err := c.needsOnCluster(acl.AlterConfigs); err != nil {
		return nil, err
	}
	var wanted state
	if err := c.decodeBody(&wanted); err != nil {
		return nil, err
	}
	if wanted.Writer != writerChronik && wanted.Writer != writerProducers {
		return nil, BadRequest.Errorf("writer must be %s or %s", writerChronik, writerProducers)
	}
	if wanted.HighestID < 0 || wanted.HighestID > maxFloor {
		return nil, BadRequest.Errorf("highest_id must be between 1 and %d", maxFloor)
	}
	if err := c.locked(func() error { return c.setWriter(&wanted) }); err != nil {
		return nil, err
	}
	st, err := c.state(false)
	if err != nil {
		return nil, err
	}
	st.HighestID = wanted.HighestID
	return st, nil
}

// maxFloor leaves ids for new schemas, because a floor cannot be lowered.
const maxFloor = 2_000_000_000

// setWriter needs the lock.
func (c *call) setWriter(wanted *state) (err error) {
	switch owns := c.view.summary().owner == c.topicID; {
	case wanted.Writer == writerChronik && !owns:
		err = c.takeOver(false)
	case wanted.Writer == writerProducers && owns:
		err = c.appendAudited("give the topic "+Topic+" back to its producers", []change{c.ownRecord("")})
	}
	switch {
	case err != nil || wanted.HighestID == 0:
		return err
	case wanted.Writer == writerProducers && !c.lost():
		return nil // another registry chooses the ids
	}
	return c.appendAudited(fmt.Sprint("give only schema ids above ", wanted.HighestID),
		[]change{c.acceptLoss(wanted.HighestID)})
}
