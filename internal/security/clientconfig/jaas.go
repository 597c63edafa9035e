package clientconfig

import (
	"errors"
	"strings"
	"unicode"
)

// login is the content of sasl.jaas.config.
type login struct {
	module  string // the class, without its package
	options map[string]string
}

// parseLogin reads one entry of a JAAS configuration: a class, the word required, options and a semicolon. Java also
// wants the semicolon, whose absence has only one meaning. Errors do not contain the text, because it has the password.
func parseLogin(text string) (login, error) {
	l := login{options: map[string]string{}}
	if strings.ContainsAny(text, "“”„‘’«»") {
		return l, errors.New(`it has typographic quotes: type " instead`)
	}
	words, err := splitLogin(text)
	if err != nil {
		return l, err
	}
	if len(words) == 0 || words[0].equals {
		return l, errors.New("it does not begin with a class")
	}
	l.module = words[0].text[strings.LastIndexByte(words[0].text, '.')+1:]
	for i := 1; i < len(words); i++ {
		if !words[i].equals {
			continue
		}
		if i+1 == len(words) || words[i-1].equals || words[i+1].equals {
			return l, errors.New("an option has no value: write name=\"value\"")
		}
		l.options[words[i-1].text] = words[i+1].text
	}
	return l, nil
}

// word is a part of a JAAS configuration.
type word struct {
	text   string
	equals bool // an equals sign outside quotes
}

// splitLogin splits the text at blanks and equals signs, up to the semicolon. It removes quotes and the backslashes in
// them.
func splitLogin(text string) ([]word, error) {
	var words []word
	var now strings.Builder
	quote, begun, escaped := rune(0), false, false
	end := func() {
		if begun {
			words = append(words, word{text: now.String()})
		}
		now.Reset()
		begun = false
	}
	for _, r := range text {
		switch {
		case escaped:
			now.WriteRune(r)
			escaped = false
		case quote != 0 && r == '\\':
			escaped = true
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			now.WriteRune(r)
		case r == '"' || r == '\'':
			quote, begun = r, true
		case r == ';':
			end()
			return words, nil
		case r == '=':
			end()
			words = append(words, word{equals: true})
		case unicode.IsSpace(r):
			end()
		default:
			now.WriteRune(r)
			begun = true
		}
	}
	if quote != 0 {
		return nil, errors.New("a quote is not closed")
	}
	end()
	return words, nil
}
