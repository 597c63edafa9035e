package registry

import (
	"encoding/json"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// FuzzRecords lets the view read any records, one in each line. All that it lists can be read.
func FuzzRecords(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(stored("a", 1, 1, `"int"`, refs("a")) + "\n" + stored("a", 1, 2, `"long"`))
	f.Add(stored(":.c:a", 2, 1, `"int"`) + "\n" + `{"keytype":"DELETE_SUBJECT","subject":":.c:a"} = {"version":2}` +
		"\n" + `{"keytype":"CLEAR_SUBJECT","subject":":.c:"} = {}`)
	f.Add(`{"keytype":"CONFIG"} = {"compatibilityLevel":1}` + "\n" + string(ownKey.spelling()) + ` = {"ids":{".":1}}`)
	f.Fuzz(func(t *testing.T, records string) {
		defer testkit.Bound(t, len(records))()
		s := newScene(t)
		defer s.r.Close()
		s.log.set(func() { s.log.add(batchOf(strings.Split(records, "\n")...)) })
		for _, request := range []string{"GET /schemas?subjectPrefix=:*:&deleted=true", "GET /config", "GET /mode"} {
			if got := s.ask(request); !json.Valid([]byte(got)) {
				t.Fatal(request, got)
			}
		}
	})
}

// FuzzRequest sends any request. An error has a code of the client's side.
func FuzzRequest(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(post("b", `["null","T"]`, refs("T"), `"metadata":{"properties":{"a":"b"}}`))
	f.Add(`PUT /contexts/.c/config/a%2Fb {"compatibility":"FULL","alias":"T"}`)
	f.Add("DELETE /subjects/T/versions/latest?permanent=true")
	f.Add("GET /schemas/ids/1/versions?subject=:.c:a&offset=1")
	f.Fuzz(func(t *testing.T, request string) {
		defer testkit.Bound(t, len(request))()
		s := newScene(t)
		defer s.r.Close()
		s.expect(post("T", recordText("T")), id(1))
		if got := s.ask(request); strings.HasPrefix(got, "500") && !strings.HasPrefix(got, "50002") {
			t.Fatal(got)
		}
	})
}
