package admin

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

// FuzzQuery reads the parameters of requests that package operate answers.
func FuzzQuery(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add("partition=3&from=1500&limit=500&max_bytes=0&key=a&next=0:7,1:9")
	f.Add("from=2h&key_base64=AA==&limit=501")
	f.Add("contains=a&regex=b%2B&field=c.d=1&header=e&live=true&limit=1&max_bytes=20000000")
	f.Add("group=g&topic=t&to=2026-12-24T18:00:00Z&partitions=0,3&dry_run=true")
	f.Add("config=retention.ms=1&config=cleanup.policy=&delete_config=b&dry_run=true")
	f.Add("transactional_id=a&since=2026-12-24T18:00:00Z")
	f.Fuzz(func(t *testing.T, query string) {
		defer testkit.Bound(t, len(query))()
		r := &http.Request{URL: &url.URL{RawQuery: query}}
		now := time.Unix(1e9, 0)
		good := func(err error, right bool) {
			t.Helper()
			if (err != nil && !errors.Is(err, api.ErrInput)) || (err == nil && !right) {
				t.Fatalf("%q: %v", query, err)
			}
		}
		if search := (adminapi.SearchRecords{}); adminapi.Parse(r, &search) == nil {
			s, err := searchOf(search, now)
			good(err, err == nil && s.Partition >= -1 && s.Limit >= 1 && s.Limit <= 500)
			good(err, err == nil && s.MaxBytes >= 0 && s.From.Offset >= 0)
			good(err, err == nil && (s.MaxBytes <= maxCutBytes || s.Limit == 1))
		}
		if req := (adminapi.ResetOffsets{}); adminapi.Parse(r, &req) == nil {
			reset, err := resetOf(t.Context(), req.OffsetReset, now)
			good(err, err == nil && reset.To.Offset >= 0)
			partitions, err := partitionsOf(req.Partitions)
			good(err, len(partitions) == 0 || slices.Min(partitions) >= 0)
		}
		if alter := (adminapi.AlterTopic{}); adminapi.Parse(r, &alter) == nil {
			changes, err := changesOf(alter.SettingChanges)
			good(err, len(changes) > 0)
		}
		var abort adminapi.AbortTransaction
		err := adminapi.Parse(r, &abort)
		good(err, abort.TransactionalID != "")
	})
}
