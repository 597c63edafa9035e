package records

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/cli/connect"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
	"chronik/internal/client/search"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/security/clientconfig"
)

// startRegistry starts a schema registry with subjects for the keys and the values of the topic o.
func startRegistry(t *testing.T) *httptest.Server {
	answers := map[string]string{
		"/subjects/o-key/versions":          `[1]`,
		"/subjects/o-value/versions":        `[1,2,4]`,
		"/subjects/o-value/versions/latest": `{"id":7,"version":4,"schema":"\"int\""}`,
		"/subjects/o-value/versions/2":      `{"id":8,"version":2,"schema":"[\"int\",\"long\"]"}`,
		"/subjects/secret/versions/latest": `{"id":6,"version":1,"schema":"\"int\"","ruleSet":` +
			`{"domainRules":[{"name":"hide","type":"ENCRYPT","mode":"WRITEREAD"}]}}`,
		"/subjects/ruled/versions/latest": `{"id":5,"version":1,"schema":"\"int\"","ruleSet":` +
			`{"domainRules":[{"name":"positive","type":"CEL","mode":"WRITE"}]}}`,
		"/schemas/ids/3/versions": `[{"subject":"o-value","version":1}]`,
		"/schemas/ids/4/versions": `[{"subject":"o-value","version":1}]`,
		"/schemas/ids/5/versions": `[{"subject":"ruled","version":1}]`,
		"/schemas/ids/9/versions": `[{"subject":"other","version":1},{"subject":"o-value","version":1}]`,

		"/schemas/ids/3": `{"schemaType":"PROTOBUF","schema":"message A {} message B { optional int32 n = 1; }"}`,
		"/schemas/guids/61616161-6161-6161-6161-616161616161": `{"schema":"\"int\""}`,

		"/schemas/ids/5": `{"schema":"\"int\""}`,
		"/schemas/ids/4": `{"schema":"[\"int\",\"long\"]"}`,
		"/schemas/ids/7": `{"schema":"\"int\""}`,
		"/schemas/ids/9": `{"schema":"{\"type\":\"record\",\"name\":\"R\",\"fields\":` +
			`[{\"name\":\"n\",\"type\":\"long\"}]}"}`,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if answer, ok := answers[r.URL.Path]; ok {
			fmt.Fprint(w, answer)
		} else {
			http.Error(w, `{"error_code":40403,"message":"no schema"}`, http.StatusNotFound)
		}
	}))
	t.Cleanup(server.Close)
	return server
}

func registryAt(urls string) *schemaclient.Client {
	return schemaclient.New(testkit.Must(schemaclient.ParseURLs(urls)))
}

// printDecoded returns the output and the warnings of consume for records with these keys and values.
func printDecoded(t *testing.T, f consumeFlags, urls string, pairs ...string) (out, errs string) {
	t.Helper()
	cl := registryAt(urls)
	defer cl.Close()
	var warnings strings.Builder
	printer := testkit.Must(f.newPrinter(&warnings))
	printer.Decoder = search.NewDecoder(cl, "o")
	var b []byte
	for i := 0; i < len(pairs); i += 2 {
		rec := &kgo.Record{Topic: "o", Key: []byte(pairs[i]), Value: []byte(pairs[i+1])}
		b = printer.Append(t.Context(), b, rec, adminapi.OutcomeCommitted)
	}
	return string(b), warnings.String()
}

func TestConsumeDecodes(t *testing.T) {
	server := startRegistry(t)
	const known, unknown = "\x00\x00\x00\x00\x07\x54", "\x00\x00\x00\x00\x08\x54"
	out, errs := printDecoded(t, consumeFlags{format: "%k %v"}, server.URL,
		known, known, "text", unknown, "text", unknown, "", "")
	if out != "42 42\n"+strings.Repeat("text "+unknown+"\n", 2)+" \n" || strings.Count(errs, "\n") != 1 ||
		!strings.Contains(errs, "schema 8: no schema") {
		t.Errorf("%q, %s", out, errs)
	}
	if out, errs := printDecoded(t, consumeFlags{format: "%v"}, server.URL, unknown, known); out+errs != "42\n" {
		t.Errorf("a key that is not printed: %q, %s", out, errs)
	}
	out, errs = printDecoded(t, consumeFlags{format: "%v"}, "http://"+testkit.Addr(t), "", known, "", unknown)
	if out != known+"\n"+unknown+"\n" || strings.Count(errs, "\n") != 1 {
		t.Errorf("without a registry: %q, %s", out, errs)
	}

	out, _ = printDecoded(t, consumeFlags{json: true}, server.URL, "text", known)
	if !strings.HasSuffix(out, `,"value_schema_id":7,"value_decoded":42}`+"\n") {
		t.Error(out)
	}
	if rec, err := records.ParseRecord([]byte(out), nil); err != nil || !bytes.Equal(rec.Value, []byte(known)) {
		t.Errorf("produce reads %+v, %v", rec, err)
	}
}

// TestConsumeDecodesIDsInHeaders also gives each line to produce, which must send the same bytes or refuse a change.
func TestConsumeDecodesIDsInHeaders(t *testing.T) {
	registry := registryAt(startRegistry(t).URL)
	defer registry.Close()
	var warnings strings.Builder
	printer := testkit.Must((&consumeFlags{json: true}).newPrinter(&warnings))
	printer.Decoder = search.NewDecoder(registry, "o")
	lineOf := func(id, value string) string {
		headers := []kgo.RecordHeader{{Key: "__value_schema_id", Value: []byte(id)}}
		rec := &kgo.Record{Topic: "o", Value: []byte(value), Headers: headers}
		return string(printer.Append(t.Context(), nil, rec, adminapi.OutcomeCommitted))
	}

	for id, want := range map[string]string{
		"\x01" + strings.Repeat("a", 16): `}],"value_decoded":42}`,
		"\x00\x00\x00\x00\x07":           `}],"value_schema_id":7,"value_decoded":42}`,
	} {
		line := lineOf(id, "T")
		if !strings.HasSuffix(line, want+"\n") {
			t.Errorf("%s, want %s", line, want)
		}
		for _, encoding := range []string{"", "value"} {
			check := records.NewSchemaCheck("o", registry, nil)
			check.Encoding = testkit.Must(records.EncodingOf(encoding))
			if got := outcomeOfObject(t, line, check, false); got != "sent" {
				t.Errorf("%s with --encode=%s: %s", line, encoding, got)
			}
			changed := strings.Replace(line, `"value_decoded":42`, `"value_decoded":43`, 1)
			if got := outcomeOfObject(t, changed, check, false); !strings.HasPrefix(got, "error: value_decoded ") {
				t.Errorf("%s with --encode=%s: %s", changed, encoding, got)
			}
		}
	}
	if line := lineOf("\x00\x00\x00\x00\x03\x00", ""); !strings.HasSuffix(line, `"value_decoded":{}}`+"\n") {
		t.Errorf("an empty Protobuf message: %s", line)
	}

	lineOf("\x01"+strings.Repeat("b", 16), "T")
	lineOf("\x01"+strings.Repeat("c", 16), "T")
	if got := warnings.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "schema 63636363-") {
		t.Errorf("warnings about two unknown guids: %s", got)
	}
}

// TestConsumeDecodesOnlyIfAsked: the registry of a client file or of the environment does not change the output.
func TestConsumeDecodesOnlyIfAsked(t *testing.T) {
	t.Chdir(t.TempDir())
	ofFile, ofVariable := httptest.NewServer(http.NotFoundHandler()), httptest.NewServer(http.NotFoundHandler())
	defer ofFile.Close()
	defer ofVariable.Close()
	t.Setenv("CHRONIK_REGISTRY", ofVariable.URL)
	testkit.NoErr(t, os.WriteFile("client.properties", []byte("schema.registry.url="+ofFile.URL+"\n"), 0o600))
	file := testkit.Must(clientconfig.Read("client.properties"))
	registry := func(file *clientconfig.File, f consumeFlags, flag ...string) string {
		c := Consume()
		c.SetErr(io.Discard)
		c.SetContext(connect.WithClientFile(t.Context(), file))
		testkit.NoErr(t, c.ParseFlags(flag))
		cl, err := f.openRegistry(c)
		if cl == nil {
			return fmt.Sprint(err)
		}
		defer cl.Close()
		return cl.String()
	}
	got := []string{
		registry(file, consumeFlags{}), registry(file, consumeFlags{decode: true}),
		registry(file, consumeFlags{}, "--registry", "http://127.0.0.1:2"), registry(nil, consumeFlags{decode: true}),
	}
	if strings.Join(got, " ") != "<nil> "+ofFile.URL+" http://127.0.0.1:2 "+ofVariable.URL {
		t.Error(got)
	}

	// A registry that does not say whose it is may be another cluster's.
	t.Setenv("CHRONIK_REGISTRY", "http://127.0.0.1:3")
	if got := registry(nil, consumeFlags{decode: true}); !strings.HasPrefix(got, "cannot check") {
		t.Error(got)
	}
	t.Setenv("CHRONIK_REGISTRY", "")
	other := consumeFlags{decode: true, b: connect.Bootstrap{Addrs: "127.0.0.1:4"}}
	testkit.Golden(t, "another cluster", registry(nil, other))
}
