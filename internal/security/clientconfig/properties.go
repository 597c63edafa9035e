package clientconfig

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	javaprops "github.com/magiconair/properties"
	"golang.org/x/text/encoding/charmap"

	"chronik/internal/base/hint"
	"chronik/internal/base/textfile"
)

// properties are the lines of a file by name.
type properties map[string]property

type property struct {
	value string
	line  int
}

// literal are names that only librdkafka knows. It takes their values as they are written, while a backslash begins an
// escape in the properties of Java.
var literal = map[string]bool{
	"sasl.username": true, "sasl.password": true, "ssl.ca.location": true, "ssl.certificate.location": true,
	"ssl.key.location": true,
}

// parseFile reads the content of a file. A text that is not Unicode is Latin-1, as for Java.
func parseFile(path string, data []byte) (properties, error) {
	text, err := textfile.Decode(data)
	if err != nil && bytes.IndexByte(data, 0) < 0 && !bytes.HasPrefix(data, []byte("\ufeff")) {
		text, err = charmap.ISO8859_1.NewDecoder().Bytes(data)
	}
	if at, ok := errors.AsType[*textfile.LineError](err); ok {
		return nil, hint.With(fmt.Errorf("%s:%d: %w", path, at.Line, at.Err), "save the file as UTF-8")
	}
	found, err := parse(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for name, p := range found {
		if !holdsSecret.MatchString(name) && joinedSecret.MatchString(p.value) {
			return nil, hint.With(fmt.Errorf("%s:%d: the value has a second setting in it", path, p.line),
				"put each setting on a line of its own")
		}
	}
	return found, nil
}

// If a line break is missing, a secret becomes a part of the value before it. Errors and servers would then get it as
// the name of a user or a file.
var (
	joinedSecret = regexp.MustCompile(`\.(password|secret|jaas\.config|user\.info|key\.pem|keystore\.key)\s*=`)
	holdsSecret  = regexp.MustCompile(`\.(password|secret|config|user\.info)$`)
)

// parse reads properties. The last line with a name counts, as in Java. The library gets one property at a time,
// because it reports no lines. Warnings need them, since they cannot quote a name that may be a secret.
func parse(text string) (properties, error) {
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)+"\n", "\n")
	found := properties{}
	for i := 0; i < len(lines); i++ {
		line, at := trimLeft(lines[i]), i+1
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		if name, value, ok := strings.Cut(line, "="); ok && literal[strings.TrimSpace(name)] {
			found[strings.TrimSpace(name)] = property{strings.TrimSpace(value), at}
			continue
		}
		for continues(line) && i+1 < len(lines) {
			i++
			line = line[:len(line)-1] + trimLeft(lines[i])
		}
		if strings.IndexAny(line, "=:") == 0 {
			continue // it has no name
		}

		loader := javaprops.Loader{Encoding: javaprops.UTF8, DisableExpansion: true}
		one, err := loader.LoadBytes([]byte(escapes.ReplaceAllStringFunc(line, joinSurrogates)))
		if err != nil { // its text may quote the value
			return nil, fmt.Errorf(`line %d: after \u come four hexadecimal digits`, at)
		}
		for name, value := range one.Map() {
			found[name] = property{strings.TrimSpace(value), at}
		}
	}
	return found, nil
}

func trimLeft(line string) string { return strings.TrimLeftFunc(line, unicode.IsSpace) }

// continues reports whether the next line belongs to this one: it ends with a backslash that no other backslash
// escapes.
func continues(line string) bool {
	return (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1
}

// escapes matches an escaped backslash, or the two escapes of a character beyond U+FFFF.
var escapes = regexp.MustCompile(`\\\\|\\u[dD][89abAB][[:xdigit:]]{2}\\u[dD][c-fC-F][[:xdigit:]]{2}`)

// joinSurrogates returns the character of two escapes. The library would turn each into U+FFFD, also in a password.
func joinSurrogates(escape string) string {
	if escape != `\\` {
		_ = json.Unmarshal([]byte(`"`+escape+`"`), &escape) // JSON has the same escapes
	}
	return escape
}
