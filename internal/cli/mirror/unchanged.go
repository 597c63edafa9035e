package mirror

import (
	"context"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
)

// The requests about mirrors can be repeated, and their responses do not say whether they had an effect. So the
// commands ask for the state beforehand. If that fails, the request reports the cause.

// topicsIn returns those of the chosen topics that are in one of the states.
func (m *Mirror) topicsIn(ctx context.Context, chosen adminapi.MirrorTopics, states ...string) (topics []string) {
	status, _ := m.status(ctx, chosen.Topics, false)
	for i := range status.Topics {
		if t := &status.Topics[i]; slices.Contains(states, t.State) {
			topics = append(topics, t.Topic)
		}
	}
	return topics
}

// hasSettings reports whether the mirror is known to have all settings of the request.
func (m *Mirror) hasSettings(ctx context.Context, req *adminapi.AlterMirror) bool {
	status, err := m.status(ctx, nil, false)
	return err == nil && keepsSettings(req, &status)
}

func keepsSettings(req *adminapi.AlterMirror, now *api.Mirror) bool {
	same := func(wanted, current []string) bool {
		isEmpty := func(value string) bool { return value == "" } // it only marks a list as given
		return wanted == nil || slices.Equal(slices.DeleteFunc(slices.Clone(wanted), isEmpty), current)
	}
	return same(req.From, now.From) && same(req.Topics, now.Include) && same(req.Exclude, now.Exclude) &&
		same(req.Groups, now.IncludeGroups) && req.Resolve == nil && isNilOr(req.MaxRate, now.MaxRate) &&
		isNilOr(req.Forward, now.Forward) && isNilOr(req.GroupWaitSeconds, int64(now.GroupWaitSeconds))
}

func isNilOr[T comparable](wanted *T, current T) bool { return wanted == nil || *wanted == current }
