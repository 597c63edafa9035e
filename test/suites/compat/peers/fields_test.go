//go:build long

package peers

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/apache"
)

// A schema says in which versions a field may be filled in. Clients are tested only with what Kafka really fills in.
// So these tests send each version of each request, and compare the shapes of the responses.

// keptFields has the shapes of Apache Kafka's responses. 'make compat WHAT=kafka' compares them with a running one.
const keptFields = "testdata/fields.txt"

// shape has the states of the fields of a response, by their paths: "set", "empty", a negative number, or an error.
// Fields that are null, 0 or false are left out. Of a list, only the first element counts.
type shape map[string]string

func (s shape) add(path string, v reflect.Value) {
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[kmsg.Tags]():
		tags := v.Interface().(kmsg.Tags)
		tags.Each(func(tag uint32, _ []byte) { s[fmt.Sprint(path, tag)] = "set" })
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			if field.Name != "Version" {
				s.add(path+"."+field.Name, value)
			}
		}
	case v.CanInt() && v.Int() >= 0 && (strings.HasSuffix(path, "Epoch") || strings.HasSuffix(path, "ProducerID")):
		s[path] = "set" // each server chooses these numbers, and 0 is one of them
	case v.IsZero():
	case strings.HasSuffix(path, "ErrorCode"):
		s[path] = codeName(int16(v.Int()))
	case v.CanInt() && v.Int() < 0:
		s[path] = fmt.Sprint(v.Int())
	case kind == reflect.Pointer && v.Elem().IsZero(), kind == reflect.Slice && v.Len() == 0:
		s[path] = "empty"
	case kind == reflect.Pointer:
		s.add(path, v.Elem())
	case kind == reflect.Slice && v.Index(0).Kind() == reflect.Struct:
		s[path] = "set"
		s.add(path, v.Index(0))
	default:
		s[path] = "set"
	}
}

// shapes has the shape of the response to each probe.
type shapes map[probe]shape

// String returns a line for each state of each field, with the versions that have it.
func (all shapes) String() string {
	versions := map[string][]int16{}
	for p, s := range all {
		for path, state := range s {
			line := fmt.Sprintf("%s %s %s %s", p.api, p.situation, path, state)
			versions[line] = append(versions[line], p.version)
		}
	}

	var text strings.Builder
	for _, line := range slices.Sorted(maps.Keys(versions)) {
		slices.Sort(versions[line])
		fmt.Fprintln(&text, line, strings.Trim(fmt.Sprint(versions[line]), "[]"))
	}
	return text.String()
}

func readShapes(t *testing.T) shapes {
	all := shapes{}
	for line := range strings.Lines(string(testkit.Must(os.ReadFile(keptFields)))) {
		words := strings.Fields(line)
		for _, version := range words[4:] {
			p := probe{api: words[0], situation: words[1]}
			_, err := fmt.Sscan(version, &p.version)
			testkit.NoErr(t, err)
			if all[p] == nil {
				all[p] = shape{}
			}
			all[p][words[2]] = words[3]
		}
	}
	return all
}

// askShapes sends the wanted probes to a server with one node, for all APIs and versions that it announces.
func askShapes(t *testing.T, addr string, wanted func(probe) bool) shapes {
	site, all := newProbeSite(t, addr), shapes{}
	for _, api := range site.ask(0, kmsg.NewPtrApiVersionsRequest()).(*kmsg.ApiVersionsResponse).ApiKeys {
		for _, p := range probesOf(api) {
			if wanted(p) {
				all[p] = shape{".": "set"} // so that a response without set fields is kept, too
				all[p].add("", reflect.ValueOf(site.probe(api.ApiKey, p)).Elem())
			}
		}
	}
	return all
}

// TestKafkaFields compares the kept shapes with those of a running Apache Kafka.
func TestKafkaFields(t *testing.T) {
	got := askShapes(t, startKafkaWith(t, probedKafka), func(probe) bool { return true }).String()
	if os.Getenv("CHRONIK_TEST_UPDATE") != "" {
		testkit.NoErr(t, os.WriteFile(keptFields, []byte(got), 0o644))
		return
	}
	if got != readShapes(t).String() {
		t.Errorf("Kafka's fields differ from %s; CHRONIK_TEST_UPDATE=1 writes them:\n%s", keptFields, got)
	}
}

// probedKafka has ACLs, and allows everything.
var probedKafka = apache.Options{Settings: map[string]string{
	"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	"super.users":           "User:ANONYMOUS",
}}

// TestFields compares the shapes of Chronik's responses with those of Apache Kafka.
func TestFields(t *testing.T) {
	var acls [][]string
	for _, resource := range []string{"--cluster", "--topic=*", "--group=*", "--transactional-id=*"} {
		acls = append(acls, []string{"--user=*", "--operation=all", resource})
	}
	c, kafka := startWithACLs(t, acls...), readShapes(t)

	unexpected, seen := shapes{}, map[int]bool{}
	for p, got := range askShapes(t, c.Bootstrap()[0], func(p probe) bool { return kafka[p] != nil }) {
		paths := maps.Clone(got)
		maps.Copy(paths, kafka[p])
		unexpected[p] = shape{}
		for path := range paths {
			if got[path] == kafka[p][path] {
				continue
			}
			change := cmp.Or(kafka[p][path], "unset") + "/" + cmp.Or(got[path], "unset")
			i := knownFieldDifference(fmt.Sprintf("%s %s %s %s", p.api, p.situation, path, change))
			seen[i] = true
			if i < 0 {
				unexpected[p][path] = change
			}
		}
	}

	if seen[-1] {
		t.Errorf("these fields differ (Kafka/Chronik, versions):\n%s", unexpected)
	}
	for i, d := range fieldDifferences {
		if !seen[i] {
			t.Errorf("there is no such difference any more: %s (%s)", d.pattern, d.reason)
		}
	}
}
