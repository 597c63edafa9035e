package erasure

import (
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/storage/record"
)

func headers(pairs ...string) (all []record.HeaderField) {
	for k := 0; k < len(pairs); k += 2 {
		all = append(all, record.HeaderField{Key: pairs[k], Value: []byte(pairs[k+1])})
	}
	return all
}

// Rules I3 and I6.
func TestWhichRecordsGo(t *testing.T) {
	jobs, deadLetters, secret := metadata.TopicID{1}, metadata.TopicID{2}, []byte("secret")
	key, content := metadata.Fingerprint(secret, []byte("c-7")), metadata.Fingerprint(secret, []byte("c-7"), []byte("v"))
	ofKey := metadata.Erasure{ID: "key", Secret: secret, Keys: key[:], Topics: []metadata.ErasedTopic{
		{ID: jobs, Name: "jobs", Partitions: []metadata.ErasedPartition{{End: 10, Epoch: 3}}},
		{ID: deadLetters, DeadLetters: true, Partitions: []metadata.ErasedPartition{{}}},
	}}
	ofRecord := ofKey
	ofRecord.ID, ofRecord.Record = "record", &metadata.ErasedRecord{Offset: 5, Content: content[:]}
	about := func(topic, offset string) []record.HeaderField {
		return headers(api.DeadLetterHeaderTopic, topic, api.DeadLetterHeaderPartition, "0",
			api.DeadLetterHeaderOffset, offset)
	}

	for name, c := range map[string]struct {
		topic           metadata.TopicID
		key, value      string
		offset          int64
		epoch           int32
		headers         []record.HeaderField
		byKey, byRecord bool
	}{
		"the record":             {jobs, "c-7", "v", 5, 3, nil, true, true},
		"an earlier equal one":   {jobs, "c-7", "v", 4, 3, nil, true, false},
		"a longer key":           {jobs, "c-77", "v", 5, 3, nil, false, false},
		"after the end":          {jobs, "c-7", "v", 10, 3, nil, false, false},
		"of a later history":     {jobs, "c-7", "v", 5, 4, nil, false, false},
		"redriven":               {jobs, "c-7", "v", 12, 4, headers(api.RetryHeaderOffset, "5"), true, true},
		"redriven, of a new one": {jobs, "c-7", "v", 12, 4, headers(api.RetryHeaderOffset, "10"), false, false},
		"its dead-letter record": {deadLetters, "c-7", "v", 0, 9, about("jobs", "5"), true, true},
		"that of another value":  {deadLetters, "c-7", "w", 0, 9, about("jobs", "6"), true, false},
		"that of a new record":   {deadLetters, "c-7", "v", 0, 9, about("jobs", "10"), false, false},
		"that of another topic":  {deadLetters, "c-7", "v", 0, 9, about("bills", "5"), false, false},
		"no dead-letter record":  {deadLetters, "c-7", "v", 0, 0, nil, false, false},
	} {
		for e, want := range map[*metadata.Erasure]bool{&ofKey: c.byKey, &ofRecord: c.byRecord} {
			f := NewRules(nil, nil).filterOf([]*metadata.Erasure{e}, &metadata.Partition{TopicID: c.topic})
			r := record.Record{Key: []byte(c.key), Value: []byte(c.value), Offset: c.offset, Headers: c.headers}
			if got := f.Match(r, c.epoch) >= 0; got != want {
				t.Errorf("%s: the erasure of a %s removes it: %t", name, e.ID, got)
			}
		}
	}
}
