package ident

import "testing"

func TestTopicRef(t *testing.T) {
	for text, want := range map[string]string{
		"+/87AAAAAAAAAAAAAAAADQ==": "-_87AAAAAAAAAAAAAAAADQ",
		"-_87AAAAAAAAAAAAAAAADQ==": "-_87AAAAAAAAAAAAAAAADQ",
		"-_87AAAAAAAAAAAAAAAADQ":   "-_87AAAAAAAAAAAAAAAADQ",
		"orders":                   "orders",
		"AA==":                     "AA==",
	} {
		if got := TopicRef(text); got != want {
			t.Errorf("TopicRef(%q) = %q, want %q", text, got, want)
		}
	}
}
