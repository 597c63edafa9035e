package nodelog

import "testing"

func TestURLs(t *testing.T) {
	for text, want := range map[string]string{
		"no URL? a@b": "no URL? a@b",
		"s3://b/p?endpoint=http://h:1&region=x fails":   "s3://b/p?endpoint=http://h:1&region=x fails",
		"https://u:p/w@d@h/keys and https://h?t=1 fail": "https://(hidden)@h/keys and https://h?(hidden) fail",
		`{"e":"Get \"http://h?sig=1\u0026region=x\""}`:  `{"e":"Get \"http://h?(hidden)&region=x\""}`,
		"s3://b?endpoint=http://u:p@h":                  "s3://b?(hidden)",
		"s3://b?endpoint=http%3A%2F%2Fu%3Ap%40h":        "s3://b?(hidden)",
		"file:///store#key":                             "file:///store#(hidden)",
	} {
		if got := string(RedactURLs([]byte(text))); got != want {
			t.Errorf("%s becomes %s", text, got)
		}
	}
}

func TestSentence(t *testing.T) {
	got := RedactSentence(`it begins with "a\"b" at http://h?k and with "cut`)
	if want := "it begins with (hidden) at http://h?(hidden) and with (hidden)"; got != want {
		t.Error(got)
	}
}
