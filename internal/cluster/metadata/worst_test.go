package metadata

import (
	"bytes"
	"testing"

	"chronik/internal/base/testkit"
)

// TestWorstInputs: 1 MiB from a peer or a disk takes no more than its share of memory. This
// excludes numbers in place of arrays: encoding/json continues after the first such error and
// allocates one for each, 116 MB of garbage in all.
func TestWorstInputs(t *testing.T) {
	create := `{"t":"create_topics","c":{"topics":[`
	topic := `{"t":"create_topics","c":{"topics":[{"name":"a","assignments":[`
	members := `{"index":1,"result":{"members":[`
	head := `{"format":"chronik-metadata","version":1,"next_group":9,"next_replica":9}` + "\n"
	inputs := map[string][]byte{
		"topics":          testkit.Fill(create, "{},", "{}]}}"),
		"null topics":     testkit.Fill(create, "null,", "null]}}"),
		"small topics":    testkit.Fill(create, `{"name":"abc"},`, "{}]}}"),
		"configs":         testkit.Fill(create, `{"configs":{"a":"b"}},`, "{}]}}"),
		"origins":         testkit.Fill(create+`{"origin":{"snapshots":[`, "{},", "{}]}}]}}"),
		"ancestors":       testkit.Fill(head+`{"tiers":{"ancestors":[`, `"a",`, `"a"]}}`+"\n"),
		"assignments":     testkit.Fill(topic, "[],", "[]]}]}}"),
		"assigned nodes":  testkit.Fill(topic, "[1],", "[1]]}]}}"),
		"replicas":        testkit.Fill(topic+"[", "1,", "1]]}]}}"),
		"more partitions": testkit.Fill(`{"t":"create_partitions","c":{"topics":[`, "{},", "{}]}}"),
		"ops":             testkit.Fill(`{"t":"alter_configs","c":{"resources":[{"ops":[`, "{},", "{}]}]}}"),
		"members":         testkit.Fill(members, "{},", "{}]}}"),
		"nested":          testkit.Fill("", "[", ""),
		"lines":           testkit.Fill(head, "{}\n", ""),
		"group lines":     testkit.Fill(head, `{"group":{"group":2,"replicas":[{},{}]}}`+"\n", ""),
		"replica line":    testkit.Fill(head+`{"group":{"group":2,"replicas":[`, "{},", "{}]}}\n"),
		"acl lines": testkit.Fill(head,
			`{"acl":{"resource":2,"name":"a","pattern":3,"principal":"User:*","host":"*","operation":2,"permission":2}}`+"\n", ""),
		"user lines":  testkit.Fill(head, `{"user":{"name":"a","superuser":true}}`+"\n", ""),
		"users":       testkit.Fill(`{"t":"alter_users","c":{"users":[`, `{"name":"a"},`, "{}]}}"),
		"acls":        testkit.Fill(`{"t":"alter_acls","c":{"create":[`, `{"name":"a"},`, "{}]}}"),
		"quotas":      testkit.Fill(`{"t":"alter_quotas","c":{"quotas":[`, `{"entity":{"a":""}},`, "{}]}}"),
		"config line": testkit.Fill(head+`{"configs":{"node":1,"values":{`, `"a":"",`, `"b":""}}}`+"\n"),
	}
	testkit.Worst(t, inputs,
		func(b []byte) { _, _ = Decode(b) },
		func(b []byte) { _, _ = DecodeReply("register_broker", b) },
		func(b []byte) { _, _ = DecodeReply("create_topics", b) },
		func(b []byte) { _, _ = ReadImage(bytes.NewReader(b)) },
	)
}
