package adminapi

import (
	"errors"
	"net/http"
	"net/url"
	"reflect"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// FuzzParse: a query is refused as wrong input, or its numbers are in range and the client can send it unchanged.
func FuzzParse(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add("partition=0&limit=500&key=&live=true&field=&field=a")
	f.Add("limit=501")
	f.Fuzz(func(t *testing.T, query string) {
		defer testkit.Bound(t, len(query))()
		var first, second SearchRecords
		err := Parse(&http.Request{URL: &url.URL{RawQuery: query}}, &first)
		if errors.Is(err, api.ErrInput) {
			return
		}
		if err != nil || *first.Limit < 1 || *first.Limit > 500 || *first.Partition < -1 {
			t.Fatalf("%q: %+v, %v", query, first, err)
		}
		*first.Partition = max(*first.Partition, 0) // no request may have the default
		err = Parse(testkit.Must(NewHTTPRequest(t.Context(), "localhost", first)), &second)
		if err != nil || !reflect.DeepEqual(first, second) {
			t.Fatalf("%+v became %+v, %v", first, second, err)
		}
	})
}

// A node refuses the parameters that its release does not know.
func TestSwitchIsSentOnlyIfItIsSet(t *testing.T) {
	for set, want := range map[bool]string{false: "", true: "without_upgrade=true"} {
		req, err := NewHTTPRequest(t.Context(), "127.0.0.1:9292", FinalizeUpgrade{WithoutUpgrade: set})
		if err != nil || req.URL.RawQuery != want {
			t.Errorf("%v, %v, want the query %q", req, err, want)
		}
	}
}
