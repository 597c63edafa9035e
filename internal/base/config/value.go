package config

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"
)

// List returns the parts of a list in a setting or a flag. Commas, semicolons and line ends separate them. Blanks
// around a part do not belong to it.
func List(text string) []string {
	parts := strings.Split(strings.NewReplacer(";", ",", "\n", ",").Replace(text), ",")
	for i := range parts {
		parts[i] = trimWhitespace(parts[i])
	}
	return parts
}

// trimWhitespace removes white space at both ends, also spaces without width and those that do not break, as texts from
// web pages and word processors have.
func trimWhitespace(text string) string {
	return strings.TrimFunc(text, func(r rune) bool {
		return unicode.IsSpace(r) || strings.ContainsRune("\u200b\u2060\ufeff", r)
	})
}

// quotes maps each opening quote to the quotes that can end the text.
var quotes = map[rune]string{'"': `"`, '\'': "'", '“': "”", '„': "“”", '‘': "’", '«': "»"}

// Plain removes blanks around a value and a pair of quotes. 'docker run --env-file' passes the quotes of the file on,
// while a shell, systemd and compose remove them.
func Plain(text string) (string, error) {
	text = trimWhitespace(text)
	open, n := utf8.DecodeRuneInString(text)
	end, m := utf8.DecodeLastRuneInString(text)
	switch {
	case quotes[open] != "" && len(text) >= n+m && strings.ContainsRune(quotes[open], end):
		return trimWhitespace(text[n : len(text)-m]), nil
	case quotes[open] != "" || (strings.ContainsRune(`"”’»`, end) && m > 0):
		// without the text, which may be a URL with a password
		return "", errors.New("there is a quote at one end only")
	}
	return text, nil
}

// withoutComment refuses a value with a comment from an environment file. Docker takes the comment for a part of the
// value.
func withoutComment(s *setting, value string) error {
	if (s.kind != kindText && s.kind != kindList && s.kind != kindListeners) || !strings.Contains(value, " #") {
		return nil
	}
	if _, err := os.Stat(value); err == nil {
		return nil // a directory with this name is in use
	}
	return errors.New("there is a comment after the value: it needs a line of its own")
}

// parse stores text as the value of s, without blanks and quotes around it.
func (l *loader) parse(s *setting, text string) error {
	plain, err := Plain(text)
	if err != nil {
		return err
	}
	if s.name == "node.data_dir" && plain != text {
		// Version 0.4.0 took the quotes for a part of the path. A node must not start without its data.
		if _, err := os.Stat(text); err == nil && text != "" {
			return fmt.Errorf("there is a directory with the name %s, with its whitespace or quotes: rename it to "+
				"%s, or to any other name if the node shall not use it", text, plain)
		}
	}
	if s.name != "node.data_dir" && !utf8.ValidString(plain) { // a path may have any bytes
		return errors.New("it is not UTF-8")
	}
	return s.parse(l.c, plain)
}
