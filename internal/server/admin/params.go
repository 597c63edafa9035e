package admin

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/client/adminapi"
)

// accepted is what a request to a route may have.
type accepted struct {
	single, lists []string
	body          bool
	// preview: adminapi.PreviewedParam, and a body with it.
	preview bool
}

func acceptedBy(op *adminapi.Operation) accepted {
	a := accepted{body: op.HasBody(), preview: op.TakesPreview()}
	for _, p := range op.Params {
		if p.IsList() {
			a.lists = append(a.lists, p.Name)
		} else if !p.InPath {
			a.single = append(a.single, p.Name)
		}
	}
	return a
}

// refuseUnknown returns a handler that refuses a change with anything that its operation does not declare.
func refuseUnknown(op *adminapi.Operation, serve http.HandlerFunc) http.HandlerFunc {
	if op.Method == http.MethodGet {
		return refuseUnclear(op, serve)
	}
	if op.Method != http.MethodPost || strings.HasSuffix(op.Path, "/") { // another API lies below such a path
		return serve
	}
	a := acceptedBy(op)
	known := "This route has no parameters."
	if all := slices.Concat(a.lists, a.single); len(all) > 0 {
		known = "The parameters are " + strings.Join(all, ", ") + "."
	}
	return func(w http.ResponseWriter, req *http.Request) {
		if inputError := a.inputError(w, req); inputError != "" {
			writeError(w, invalidf("Nothing was changed. %s %s", inputError, known))
			return
		}
		serve(w, req)
	}
}

// decisiveParams are the parameters without which a GET request would get a yes to a weaker question, or an answer
// about another node. Each has its correct form, and a test for the lower-case names that mean it.
var decisiveParams = map[string]struct {
	form  string
	means func(name string) bool
}{
	"destroy":  {"destroy=true, once", func(name string) bool { return isNear(name, "destroy") }},
	"replicas": {"replicas=caught-up", func(name string) bool { return isNear(name, "replicas", "caught-up") }},
	"node": {"node=ID", func(name string) bool {
		return strings.HasPrefix(name, "node") || config.Resembles(name, "node")
	}},
}

func isNear(name string, names ...string) bool { return config.DidYouMean(name, names) != "" }

// refuseUnclear returns a handler that refuses a question in which one of decisiveParams is misspelled, empty or
// repeated. Other unknown parameters are allowed, because proxies and newer releases add some.
func refuseUnclear(op *adminapi.Operation, serve http.HandlerFunc) http.HandlerFunc {
	a := acceptedBy(op)
	params := slices.DeleteFunc(slices.Concat(a.single, a.lists), func(p string) bool {
		return decisiveParams[p].means == nil
	})
	if len(params) == 0 {
		return serve
	}

	return func(w http.ResponseWriter, req *http.Request) {
		query, err := url.ParseQuery(req.URL.RawQuery)
		if err != nil {
			writeError(w, invalidf("%s", unreadableParam))
			return
		}
		for name, values := range query {
			unclear := !slices.Contains(a.lists, name) && (values[0] == "" || len(values) > 1) // routes check lists
			for _, param := range params {
				p := decisiveParams[param]
				if p.means(strings.ToLower(fmt.Sprintf("%.100s", name))) && (name != param || unclear) {
					writeError(w, invalidf("The parameter %.100q is not understood. Write %s.", name, p.form))
					return
				}
			}
		}
		serve(w, req)
	}
}

const unreadableParam = "A parameter cannot be read: write % as %25, and ; as %3B."

// inputError returns a sentence about a part of the request that would have no effect, or "".
func (a *accepted) inputError(w http.ResponseWriter, r *http.Request) string {
	hasDryRun := slices.Contains(a.single, adminapi.DryRunParam)
	for part := range strings.SplitSeq(r.URL.RawQuery, "&") {
		name, value, hasValue := strings.Cut(part, "=")
		name, _ = url.QueryUnescape(name) // unusedParams reports an error
		switch {
		case name == adminapi.DryRunParam && !hasDryRun && value != "false":
			return "This route has no dry run."
		case name == adminapi.DryRunParam && value == "":
			return "For a dry run, write dry_run=true."
		case name == adminapi.PreviewedParam && a.preview && value != "true" && value != "false":
			return "To confirm a preview, write previewed=true."
		case !hasValue && slices.Contains(a.single, name):
			return "The parameter " + name + " has no value."
		}
	}

	single := append([]string{adminapi.DryRunParam}, a.single...) // each route accepts dry_run=false
	if a.preview {
		single = append(single, adminapi.PreviewedParam)
	}
	if unused := unusedParams(r, single, a.lists...); len(unused) > 0 {
		return unused[0]
	}
	if !a.body && !isPreviewed(r) && hasContent(w, r) {
		return "The parameters belong into the query, not into the body."
	}
	return ""
}

// maxEmptyBody is the size of the largest body that counts as empty.
const maxEmptyBody = 64

// hasContent reports whether the body of a request says something. Some libraries always send a value of JSON.
func hasContent(w http.ResponseWriter, r *http.Request) bool {
	if r.ContentLength == 0 {
		return false
	}
	rc := http.NewResponseController(w)
	_ = rc.SetReadDeadline(time.Now().Add(operateTimeout)) // a test's recorder has no deadline
	body, err := io.ReadAll(io.LimitReader(r.Body, maxEmptyBody+1))
	if err != nil || len(body) > maxEmptyBody {
		return true
	}
	_ = rc.SetReadDeadline(time.Time{})
	return !isEmptyJSON(body)
}

func isEmptyJSON(body []byte) bool {
	return len(body) <= maxEmptyBody &&
		slices.Contains([]string{"", "{}", "null", `""`}, strings.Join(strings.Fields(string(body)), ""))
}

// maxUnused bounds the work for a request with very many parameters.
const maxUnused = 20

// unusedParams returns a sentence for each parameter of a request that has no effect. single and lists are the names
// that the route knows.
func unusedParams(r *http.Request, single []string, lists ...string) []string {
	var out []string
	v, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		out = append(out, unreadableParam)
	}
	for _, name := range slices.Sorted(maps.Keys(v)) {
		switch {
		case len(out) == maxUnused:
			return out
		case slices.Contains(lists, name):
		case !slices.Contains(single, name):
			out = append(out, unknownParam(fmt.Sprintf("%.100s", name), slices.Concat(single, lists)))
		case len(slices.Compact(v[name])) > 1:
			out = append(out, fmt.Sprintf("The parameter %s has several values, and only one is possible.", name))
		}
	}
	return out
}

// otherNames has names from Kafka's protocol and tools, with the parameters that mean the same.
var otherNames = map[string]string{"validate_only": adminapi.DryRunParam, "replicas": "replication_factor"}

func unknownParam(name string, known []string) string {
	meant := strings.ToLower(name)
	if slices.Contains(known, otherNames[meant]) {
		meant = otherNames[meant]
	}
	text := fmt.Sprintf("The parameter %q is not known", name)
	if suggestion := config.DidYouMean(meant, known); suggestion != "" {
		return text + suggestion
	}
	return text + "."
}
