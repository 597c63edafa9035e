package schemaclient

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"chronik/internal/base/testkit"
)

// answering returns the URL of a server with one answer, and the number of its requests.
func answering(t *testing.T, status int, body string) (string, *atomic.Int32) {
	t.Helper()
	count := &atomic.Int32{}
	return serve(t, func(w http.ResponseWriter, _ *http.Request) {
		count.Add(1)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}), count
}

func TestNextServer(t *testing.T) {
	dead := "http://" + testkit.Addr(t)
	failing, failures := answering(t, 500, `{"error_code":50004,"message":"no leader"}`)
	good, answers := answering(t, 200, `[2,1]`)
	c := clientOf(t, dead, failing, good)
	for range 2 {
		if got, err := c.Versions(t.Context(), "s", false); err != nil || fmt.Sprint(got) != "[1 2]" {
			t.Errorf("%v, %v", got, err)
		}
	}
	if failures.Load() != 1 || c.String() != good {
		t.Errorf("%d requests to the failing server, and %s is in use", failures.Load(), c)
	}

	answers.Store(0)
	err := clientOf(t, dead, failing, good).Delete(t.Context(), SubjectVersion{"s", 1}, false)
	if !HasCode(err, 50004) || !strings.Contains(err.Error(), dead) || answers.Load() > 0 {
		t.Errorf("a deletion that may have succeeded: %v, %d repetitions", err, answers.Load())
	}
	refusing, _ := answering(t, 403, `{"error_code":40301,"message":"no"}`)
	if _, err := clientOf(t, refusing, good).Versions(t.Context(), "s", false); !HasCode(err, 40301) {
		t.Errorf("a refusal: %v", err)
	}
}

func TestLoginInURL(t *testing.T) {
	other, followed := answering(t, 200, `[]`)
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "me" || password != "se/cret" {
			t.Errorf("%q, %q", user, password)
		}
		http.Redirect(w, r, other, http.StatusTemporaryRedirect)
	})
	for _, u := range []string{server, "http://" + testkit.Addr(t)} {
		c := clientOf(t, strings.Replace(u, "//", "//me:se%2Fcret@", 1))
		if _, err := c.Contents(t.Context()); err == nil || strings.Contains(err.Error(), "cret") {
			t.Errorf("%v", err)
		}
	}
	if followed.Load() > 0 {
		t.Error("the client has followed a redirection")
	}
	for _, bad := range []string{
		"", " , ", "host:8081", "ftp://host", "http://", "http://me:se/cret@host", "http://me:12/cret@host",
		"http://me:12#cret@host", "http://me:12?cret@host", "http://me:12,cret@host", "http://me:%cret@host",
	} {
		if _, err := ParseURLs(bad); err == nil || strings.Contains(err.Error(), "cret") {
			t.Errorf("%q: %v", bad, err)
		}
	}
}

func TestBadAnswers(t *testing.T) {
	for _, c := range []struct {
		status int
		body   string
	}{
		{200, "<html>"},
		{200, "{}"},
		{200, `{"references":[{}` + strings.Repeat(",{}", 5000) + "]}"},
		{200, strings.Repeat(" ", maxAnswerBytes+1)},
		{404, "<html>"},
		{422, `{"error_code":42201,"message":"a\u001b[2J\nb"}`},
		{422, `{"error_code":42201,"message":"` + strings.Repeat("x", 1e5) + `"}`},
	} {
		u, _ := answering(t, c.status, c.body)
		_, err := clientOf(t, u).ByID(t.Context(), 1, "")
		testkit.GoldenErr(t, fmt.Sprintf("%d %#.40q", c.status, c.body), err, testkit.MaskValue(u, "<url>"))
	}
}

// TestFailuresWithoutAnAnswer checks that the texts name the server and the cause, and not the request.
func TestFailuresWithoutAnAnswer(t *testing.T) {
	dead := "http://" + testkit.Addr(t)
	large, _ := answering(t, 404, strings.Repeat(" ", maxAnswerBytes+1))
	short := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "9") })
	noToken := testkit.Must(ParseURLs(dead))
	noToken[0].Authorize = func(*http.Request) error { return fmt.Errorf("no token: %w", io.EOF) }
	for name, c := range map[string]*Client{
		"dead": clientOf(t, dead), "large": clientOf(t, large), "short": clientOf(t, short), "no token": New(noToken),
	} {
		_, err := c.ByID(t.Context(), 1, "")
		testkit.GoldenErr(t, name, err, testkit.MaskValue(dead, "<dead>"), testkit.MaskValue(large, "<large>"),
			testkit.MaskValue(short, "<short>"), testkit.MaskPattern(`dial tcp.*`, "dial tcp <error of the system>"))
	}
}

// TestEmptySubject checks that the path does not become that of the subject "versions".
func TestEmptySubject(t *testing.T) {
	c := scripted(t, map[string]string{`POST /base/subjects/versions {"schema":"x"}`: `200 {"id":1}`})
	if id, err := c.Register(t.Context(), Schema{Text: "x"}, false); StatusOf(err) != http.StatusNotFound {
		t.Errorf("%d, %v", id, err)
	}
}

func TestMismatchKnowsAnArray(t *testing.T) {
	u, _ := answering(t, 200, `{"id":1,"schema":"\"int\""}`)
	e := NewEncoder(clientOf(t, u))
	for text, want := range map[string]bool{`[1]`: true, `{}`: false} {
		_, _, err := e.Encode(t.Context(), Choice{ID: 1}, Edit{JSON: []byte(text)})
		if mismatch, ok := errors.AsType[MismatchError](err); !ok || mismatch.FoundArray != want {
			t.Errorf("%s: %v, FoundArray is %v", text, err, mismatch.FoundArray)
		}
	}
}

// scripted returns a client of a server that answers by "METHOD URI BODY". An answer is "STATUS BODY".
func scripted(t *testing.T, answers map[string]string) *Client {
	t.Helper()
	return clientOf(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		status, text := http.StatusNotFound, "unknown path"
		if answer, ok := answers[strings.TrimSpace(r.Method+" "+r.RequestURI+" "+string(body))]; ok {
			_, _ = fmt.Sscan(answer, &status)
			text = answer[len("200 "):]
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, text)
	})+"/base/")
}

// TestOlderRegistry uses a registry without contexts, which checks one version only and takes a subject for a filter.
func TestOlderRegistry(t *testing.T) {
	const check = `POST /base/compatibility/subjects/%s/versions/latest?verbose=true&normalize=false {"schema":%q}`
	const unknown = `404 {"error_code":40401,"message":"no subject"}`
	c := scripted(t, map[string]string{
		"GET /base/subjects":                    `200 ["b","a"]`,
		"GET /base/subjects/%2E%2E/versions":    `200 [1]`,
		"GET /base/schemas/ids/1?subject=a%2Fb": `404 {"error_code":40403,"message":"no schema"}`,
		"GET /base/schemas/ids/1":               `200 {"schema":"\"int\""}`,
		fmt.Sprintf(check, "a%2Fb", `"int"`):    `200 {"is_compatible":false}`,
		fmt.Sprintf(check, "new", `"int"`):      unknown,
		fmt.Sprintf(check, "new", `"nothing"`):  unknown,
		fmt.Sprintf(check, "empty", `"int"`):    `200 {}`,
	})
	ctx := t.Context()
	if got, err := c.Subjects(ctx, false); err != nil || fmt.Sprint(got) != "[a b]" {
		t.Errorf("%v, %v", got, err)
	}
	if got, err := c.Versions(ctx, "..", false); err != nil || len(got) != 1 {
		t.Errorf("%v, %v", got, err)
	}
	if s, err := c.ByID(ctx, 1, "a/b"); err != nil || s.Text != `"int"` {
		t.Errorf("%v, %v", s, err)
	}
	if _, err := c.State(ctx); !errors.Is(err, ErrNotChronik) {
		t.Error(err)
	}
	for _, want := range []struct {
		subject, text string
		reasons       int
		fails         bool
	}{
		{"a/b", `"int"`, 1, false},
		{"new", `"int"`, 0, false},
		{"new", `"nothing"`, 0, true},
		{"empty", `"int"`, 0, true},
		{"wrong-server", `"int"`, 0, true},
	} {
		reasons, err := c.Check(ctx, Schema{Subject: want.subject, Type: "AVRO", Text: want.text}, false)
		if len(reasons) != want.reasons || (err != nil) != want.fails {
			t.Errorf("%+v: %q, %v", want, reasons, err)
		}
	}
}

// FuzzAnswer reads a text as URLs, and as the answer of a server with which a value is decoded.
func FuzzAnswer(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add("https://me:secret@host:8081/contexts/.eu,http://[::1]")
	f.Add(`{"error_code":40403,"message":"no"}`)
	f.Add(`{"schema":"\"string\"","subject":":.eu:a","references":[{"name":"b","subject":"b","version":1}]}`)
	f.Add(`{"schema":"\"string\""}`)
	f.Add("\x00\x00\x00\x00\x01")
	f.Fuzz(func(t *testing.T, text string) {
		defer testkit.Bound(t, len(text))()
		servers, _ := ParseURLs(text)
		for _, s := range servers {
			if u, err := url.Parse(s.base()); err == nil && u.User != nil {
				t.Fatalf("%q keeps its login", s.base())
			}
		}
		if err := decodeAnswer("server", 404, []byte(text), nil); strings.ContainsAny(err.Error(), "\n\x1b") {
			t.Fatalf("%q", err)
		}
		s := &Schema{}
		if decodeAnswer("server", 200, []byte(text), s) == nil {
			s.Type = "" // the formats have targets for the parsers
			finder := &memory{byID: map[int32]*Schema{1: s}}
			_, _, _ = NewDecoder(finder).Decode(t.Context(), "", Encoded{Data: framed(1, "\x02a")})
		}
		inHeader := Encoded{Data: []byte("\x02a"), Header: []byte(text)}
		_, _, _ = NewDecoder(memoryOf(&Schema{ID: 1, Text: `"string"`})).DecodeInto(t.Context(), nil, "", inHeader, nil)
	})
}
