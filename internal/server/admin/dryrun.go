package admin

import (
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"
)

// withoutDryRun are the routes that change something and have no dry run.
var withoutDryRun = []string{
	"/v1/cluster/nodes/{node}/remove", "/v1/topics/{topic}/compact", "/v1/transactions/abort", "/v1/snapshots",
	"/v1/backup/drills", "/v1/mirrors/{mirror}/alter", "/v1/users/{user}/disconnect", registryPath + "/",
}

// withBody are the routes whose body is data of the user.
var withBody = []string{"/v1/topics/{topic}/records", "/v1/login", registryPath + "/"}

var dryRunWord = regexp.MustCompile(`(?i)dry.?run`)

// maxStrayBody is how much is read of a body that its route does not use.
const maxStrayBody = 4 << 10

// refuseFalseDryRun refuses a request that asks for a dry run in a way that would have no effect.
func refuseFalseDryRun(r route) http.HandlerFunc {
	path, changes := strings.CutPrefix(r.pattern, "POST ")
	if !changes {
		return r.serve
	}
	return func(w http.ResponseWriter, req *http.Request) {
		if err := checkDryRun(w, req, path); err != nil {
			writeError(w, err)
			return
		}
		r.serve(w, req)
	}
}

func checkDryRun(w http.ResponseWriter, r *http.Request, path string) error {
	asked, misspelled := false, false
	for part := range strings.FieldsFuncSeq(r.URL.RawQuery, func(c rune) bool { return c == '&' }) {
		name, value, _ := strings.Cut(part, "=")
		if dryRunWord.MatchString(name) && value != "false" {
			asked, misspelled = true, misspelled || name != "dry_run" || value == ""
		}
	}
	if r.ContentLength != 0 && !slices.Contains(withBody, path) {
		rc := http.NewResponseController(w)
		_ = rc.SetReadDeadline(time.Now().Add(operateTimeout)) // a test's recorder has no deadline
		body, _ := io.ReadAll(io.LimitReader(r.Body, maxStrayBody))
		_ = rc.SetReadDeadline(time.Time{})
		if dryRunWord.Match(body) {
			asked, misspelled = true, true
		}
	}
	switch {
	case asked && slices.Contains(withoutDryRun, path):
		return wrong("nothing was changed: this route has no dry run")
	case misspelled:
		return wrong("nothing was changed: for a dry run, write dry_run=true in the query")
	}
	return nil
}
