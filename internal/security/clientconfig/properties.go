package clientconfig

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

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
	return found, nil
}

// parse reads properties. The last line with a name counts, as in Java.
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
		name, value := cutName(line)
		name, err := unescape(name)
		if err == nil {
			value, err = unescape(value)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", at, err)
		}
		found[name] = property{strings.TrimSpace(value), at}
	}
	return found, nil
}

func trimLeft(line string) string { return strings.TrimLeftFunc(line, unicode.IsSpace) }

// continues reports whether the next line belongs to this one: it ends with a backslash that no other backslash
// escapes.
func continues(line string) bool {
	return (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1
}

// cutName splits a line after its name, which ends at the first blank, equals sign or colon.
func cutName(line string) (name, value string) {
	end := len(line)
	for i := 0; i < len(line); i++ {
		if line[i] == '\\' {
			i++
		} else if strings.IndexByte(" \t\f=:", line[i]) >= 0 {
			end = i
			break
		}
	}
	value = trimLeft(line[end:])
	if value != "" && (value[0] == '=' || value[0] == ':') {
		value = value[1:]
	}
	return line[:end], trimLeft(value)
}

// unescape replaces the escapes of Java's properties. As in Java, a backslash before any other character disappears.
func unescape(text string) (string, error) {
	if !strings.Contains(text, `\`) {
		return text, nil
	}
	var out strings.Builder
	var units []uint16 // of consecutive \u escapes, because two of them can be one character
	flush := func() {
		out.WriteString(string(utf16.Decode(units)))
		units = units[:0]
	}
	for i := 0; i < len(text); i++ {
		if text[i] != '\\' || i+1 == len(text) {
			flush()
			out.WriteByte(text[i])
			continue
		}
		i++
		if text[i] == 'u' {
			unit, err := strconv.ParseUint(text[i+1:min(i+5, len(text))], 16, 16)
			if err != nil || i+5 > len(text) {
				return "", fmt.Errorf(`after \u come four hexadecimal digits`)
			}
			units = append(units, uint16(unit))
			i += 4
			continue
		}
		flush()
		if j := strings.IndexByte("tnrf", text[i]); j >= 0 {
			out.WriteByte("\t\n\r\f"[j])
		} else {
			out.WriteByte(text[i])
		}
	}
	flush()
	return out.String(), nil
}
