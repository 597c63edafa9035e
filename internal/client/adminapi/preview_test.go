package adminapi

import (
	"encoding/json"
	"errors"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// previewCase compares a preview with a later one, which differs in the fields of a patch.
func previewCase[A any](preview string, holds, outdated []string) func(*testing.T) {
	return func(t *testing.T) {
		check := func(patch string) error {
			var seen, now A
			testkit.NoErr(t, json.Unmarshal([]byte(preview), &seen))
			testkit.NoErr(t, json.Unmarshal([]byte(preview), &now))
			testkit.NoErr(t, json.Unmarshal([]byte(patch), &now))
			return CheckPreview(seen, now)
		}
		for _, patch := range append(holds, preview) {
			if err := check(patch); err != nil {
				t.Errorf("after %s: %v", patch, err)
			}
		}
		for _, patch := range outdated {
			if err := check(patch); err == nil {
				t.Errorf("the preview holds after %s", patch)
			} else {
				testkit.Golden(t, patch, err.Error())
			}
		}
	}
}

func TestPreviewHolds(t *testing.T) {
	type list = []string
	t.Run("reset", previewCase[*ResetResult](
		`{"group":"g","kind":"classic","partitions":[{"topic":"t","topic_id":"a","before":5,"after":9}]}`,
		list{`{"partitions":[{"after":70,"high_watermark":70}]}`},
		list{
			`{"partitions":[{"before":9}]}`, `{"partitions":[{"topic_id":"b"}]}`, `{"partitions":[{},{"partition":1}]}`,
			`{"partitions":[{"topic":"u"}]}`, `{"kind":"share"}`,
		}))
	t.Run("delete topics", previewCase[[]DeletedTopic](
		`[{"topic":"t","id":"a","written":5,"records":5,"groups":["g"]}]`,
		list{`[{"records":2}]`, `[{"groups":[]}]`},
		list{`[{"id":"b"}]`, `[{"written":6}]`, `[{"groups":["g","h"]}]`, `[{"job_warnings":["w"]}]`}))
	t.Run("alter topic", previewCase[api.AlteredTopic](
		`{"topic":"t","topic_id":"a","configs":[{"name":"n","before":"1","after":"2"}],"losses":["about 5 of 9 in t-1"]}`,
		list{`{"losses":["about 6 of 12 in t-1"]}`, `{"losses":["about 5 of 9 (3 delayed) in t-1"]}`, `{"losses":[]}`},
		list{`{"topic_id":"b"}`, `{"configs":[{"before":"3"}]}`, `{"losses":["about 5 of 9 in t-2"]}`}))
	t.Run("redrive", previewCase[*Retried](
		`{"letters":[{"id":"0:1","offset":4,"error":"aborted"}]}`,
		list{`{"letters":[{},{"id":"0:2"}]}`},
		list{`{"letters":[]}`, `{"letters":[{"offset":5}]}`, `{"letters":[{"error":""}]}`}))
	t.Run("accept loss", previewCase[AcceptedLoss](
		`{"nodes":[{"node":1,"losses":["a"]}]}`,
		list{`{"nodes":[{},{"node":2,"losses":["a"]}]}`},
		list{`{"nodes":[{"losses":["a","b"]}]}`}))
	t.Run("resume retention", previewCase[api.Release](
		`{"topics":[{"topic":"t","removed_records":3},{"topic":"u"}]}`,
		list{`{"topics":[{"removed_records":4},{}]}`},
		list{`{"topics":[{},{"removed_records":1}]}`, `{"topics":[{},{},{"topic":"v"}]}`}))
	t.Run("drain", previewCase[api.Plan](
		`{"changes":[{"group":"t-0","bytes":5}]}`,
		list{`{"changes":[{"bytes":6}]}`, `{"changes":[]}`},
		list{`{"changes":[{},{"group":"t-1"}]}`, `{"blocked":[{"group":"t-0"}]}`}))
	t.Run("rebalance", previewCase[api.Rebalance](
		`{"begun":[{"group":"t-0"}]}`, list{`{"begun":[{"group":"t-1"}]}`}, list{`{"planned":[{"group":"t-1"}]}`}))
	t.Run("restore", previewCase[api.Cloned](
		`{"topic":"c","source":"t","source_id":"a","records":5}`,
		list{`{"records":6}`},
		list{`{"source_id":"b"}`, `{"replaced":{"id":"x"}}`, `{"missing_records":1}`}))
	t.Run("create mirror", previewCase[api.MirrorPlan](
		`{"cluster":"a","topics":[{"topic":"t"}]}`,
		list{`{"topics":[{},{"topic":"u"}]}`},
		list{`{"cluster":"b"}`, `{"topics":[{"replaces":true}]}`}))
	t.Run("hold", previewCase[api.Upgrade](
		`{"hold":{"release":"0.10","since":"2027-01-08T17:38:25Z"}}`,
		list{`{"hold":{"since":"2027-01-08T17:38:26Z"}}`}, list{`{"hold":{"release":"0.11"}}`}))
	t.Run("without a rule", previewCase[api.ChangedACLs](`{"acls":[]}`, nil, list{`{"acls":[{}]}`}))
}

// A topic whose producers still run can be deleted with the second confirmation.
func TestGrowingTopicIsRefusedOnce(t *testing.T) {
	written := func(n int64) DeletedTopic { return DeletedTopic{Topic: Topic{ID: "a", Totals: &Totals{Written: n}}} }

	outdated, refused := errors.AsType[*Outdated](CheckPreview(written(1), written(2)))
	if !refused {
		t.Fatal("the first preview holds")
	}
	testkit.NoErr(t, CheckPreview(outdated.Preview.(DeletedTopic), written(3)))
}
