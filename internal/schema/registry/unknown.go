package registry

import (
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// dryRunName matches the names with which other programs ask for a dry run.
var dryRunName = regexp.MustCompile(`(?i)^(dry.?run|validate.?only)$`)

// sharedParameters are those besides flags and choices that a client may add to all of its requests.
var sharedParameters = []string{"forward", "subject", "subjectPrefix", "contextPrefix", "offset", "limit"}

// emptyBodies are those that libraries send if they have nothing to say.
var emptyBodies = []string{"", "{}", "null", `""`}

// refuseUnknown refuses a parameter without which a request would change more than its sender wants, as in
// DELETE /subjects/a?version=3. Other unknown ones pass, so that the serializers of a newer client keep working.
func refuseUnknown(method string, query url.Values, body []byte) error {
	if method == http.MethodGet {
		return nil
	}
	if method == http.MethodDelete && !slices.Contains(emptyBodies, strings.TrimSpace(string(body))) {
		return BadRequest.Errorf("nothing was deleted: the parameters belong into the query, not into the body")
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		known := slices.Contains(flags, name) || slices.Contains(sharedParameters, name) || choices[name] != nil
		switch {
		case known || slices.Equal(query[name], []string{"false"}):
		case dryRunName.MatchString(name):
			return BadRequest.Errorf("nothing was changed: for a dry run, put %s before the path", dryRunPath)
		case method == http.MethodDelete:
			return BadRequest.Errorf("nothing was deleted: the parameter %.100q is not known; a deletion has the "+
				"parameters permanent and recursive", name)
		}
	}
	return nil
}
