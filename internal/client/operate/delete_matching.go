package operate

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/kafkaext"
	"chronik/internal/client/adminapi"
)

const (
	// groupsAtOnce bounds one request, so that the commits of other groups do not wait long.
	groupsAtOnce = 500
	// deletionTimeout is the time for one such request.
	deletionTimeout = 30 * time.Second
)

// EmptyGroups returns the groups without members whose whole name matches a pattern with * and ?. It also returns the
// number of matching groups that have members. It leaves out the notes about dead-letter records.
func (c *Cluster) EmptyGroups(ctx context.Context, pattern string) (empty []adminapi.Group, inUse int, _ error) {
	wildcards := strings.NewReplacer(`\\`, `\\`, `\*`, ".*", `\?`, ".")
	matcher, err := regexp.Compile("(?s)^" + wildcards.Replace(regexp.QuoteMeta(pattern)) + "$")
	if err != nil {
		return nil, 0, api.Errorf(err, "the pattern %q is too long, or is not UTF-8", pattern)
	}
	all, err := c.Groups(ctx, false)
	if err != nil {
		return nil, 0, err
	}
	for _, g := range all {
		switch {
		case !matcher.MatchString(g.Group) || strings.HasSuffix(g.Group, kafkaext.NotesSuffix):
		case g.State == "Empty":
			empty = append(empty, g)
		default:
			inUse++
		}
	}
	return empty, inUse, nil
}

// DeleteManyGroups is DeleteGroups for thousands of groups. A group that is gone already counts as deleted. After an
// error, the list has the groups so far. progress gets their number.
func (c *Cluster) DeleteManyGroups(ctx context.Context, names []string, progress func(int)) (list []Deleted, _ error) {
	for some := range slices.Chunk(names, groupsAtOnce) {
		limited, cancel := context.WithTimeout(ctx, deletionTimeout)
		free, kept, err := c.withoutPending(limited, some)
		var answers kadm.DeleteGroupResponses
		if err == nil {
			answers, err = c.adm.DeleteGroups(limited, free...)
		}
		cancel()

		list = append(list, kept...)
		for _, a := range answers.Sorted() {
			d := Deleted{Name: a.Group}
			if a.Err != nil && !errors.Is(a.Err, kerr.GroupIDNotFound) {
				d.Err = fmt.Errorf("delete group %q: %w", a.Group, explainUnconfirmed(a.Err))
			}
			list = append(list, d)
		}
		if err != nil {
			return list, err
		}
		progress(len(list))
	}
	return list, nil
}

// withoutPending returns the groups that have no pending dead-letter records, and the refusals for the others.
func (c *Cluster) withoutPending(ctx context.Context, groups []string) (free []string, kept []Deleted, _ error) {
	refusals, err := c.checkDeletion(ctx, deletion{Groups: groups})
	for _, group := range groups {
		if refusal := refusals[group]; refusal != nil {
			kept = append(kept, Deleted{Name: group, Err: refusal})
		} else {
			free = append(free, group)
		}
	}
	return free, kept, err
}
