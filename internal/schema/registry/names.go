package registry

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// A context is a registry of its own, with its own ids and settings. Its subjects are written ":.CONTEXT:name". The
// subject with the empty name has the settings of the whole context.
const (
	defaultContext = "."
	allContexts    = ":*:" // begins a prefix of subjects
)

// maxSubject is the longest name of a new subject, in bytes.
const maxSubject = 1024

// splitSubject returns the context of a subject, and its name there.
func splitSubject(subject string) (context, name string) {
	if !strings.HasPrefix(subject, ":.") {
		return defaultContext, subject
	}
	context, name, _ = strings.Cut(subject[1:], ":")
	return context, name
}

func contextOf(subject string) string {
	context, _ := splitSubject(subject)
	return context
}

// qualify returns the full name of a subject. It lies in the context, unless it names another one.
func qualify(context, subject string) string {
	for strings.HasPrefix(subject, ":.") {
		context, subject = splitSubject(subject)
		if context != defaultContext {
			break
		}
	}
	if context == defaultContext {
		return subject
	}
	return ":" + context + ":" + subject
}

// isContext reports whether a subject stands for its whole context.
func isContext(subject string) bool {
	_, name := splitSubject(subject)
	return name == ""
}

// topicOf returns the topic whose ACLs protect a subject.
func topicOf(subject string) string {
	_, name := splitSubject(subject)
	if topic, ok := strings.CutSuffix(name, "-value"); ok {
		return topic
	}
	return strings.TrimSuffix(name, "-key")
}

// hasPrefix reports whether a subject is selected by the parameter subjectPrefix.
func hasPrefix(subject, prefix string) bool {
	context, name := splitSubject(subject)
	if start, ok := strings.CutPrefix(prefix, allContexts); ok {
		return strings.HasPrefix(name, start)
	}
	wanted, start := splitSubject(prefix)
	return context == wanted && strings.HasPrefix(name, start)
}

// checkSubject returns why a name cannot be written to the topic.
func checkSubject(subject string) error {
	switch {
	case len(subject) > maxSubject:
		return invalidSubject.Errorf("the subject has %d bytes, at most %d are allowed", len(subject), maxSubject)
	case !utf8.ValidString(subject) || strings.ContainsFunc(subject, unicode.IsControl):
		return invalidSubject.Errorf("the subject %q has a control character, or is not UTF-8", subject)
	}
	return nil
}
