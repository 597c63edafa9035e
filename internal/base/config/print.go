package config

import (
	"fmt"
	"io"
	"strings"
)

// Print writes the configuration as TOML, with the origin of each value. Load accepts the output.
func (c *Config) Print(w io.Writer) error {
	var b strings.Builder
	section := ""
	for i := range settings {
		s := &settings[i]
		sec, key, _ := strings.Cut(s.name, ".")
		if sec != section {
			if section != "" {
				b.WriteByte('\n')
			}
			fmt.Fprintf(&b, "[%s]\n", sec)
			section = sec
		}
		fmt.Fprintf(&b, "%-48s # %s\n", key+" = "+s.toml(c), c.origin(s.name))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// Setting is the value of a setting and its origin.
type Setting struct {
	Name   string `json:"name"`
	Value  string `json:"value"`
	Origin string `json:"origin"`
	Env    string `json:"environment"` // the variable that sets it
}

// List returns every setting in the order of the reference.
func (c *Config) List() []Setting {
	out := make([]Setting, len(settings))
	for i := range settings {
		s := &settings[i]
		out[i] = Setting{Name: s.name, Value: s.text(c), Origin: c.origin(s.name), Env: s.envName()}
	}
	return out
}

func (c *Config) origin(name string) string {
	if o := c.origins[name]; o != "" {
		return o
	}
	return "default"
}

// toml writes the value as TOML.
func (s *setting) toml(c *Config) string {
	text := s.text(c)
	if s.kind == kindInt || s.kind == kindBool {
		return text
	}
	return tomlString(text)
}

// tomlString quotes text as a basic TOML string.
func tomlString(text string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range text {
		switch {
		case r == '"' || r == '\\':
			b.WriteByte('\\')
			b.WriteRune(r)
		case r < 0x20 || r == 0x7f:
			fmt.Fprintf(&b, "\\u%04X", r)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')
	return b.String()
}

// Reference returns the text of docs/configuration.md.
func Reference() string {
	var b strings.Builder
	b.WriteString(`# Configuration

<!-- Generated from internal/base/config. Change the table there and run make docs. -->

Every setting is optional. Its value comes from the last of these sources that has one:

1. the default
2. the TOML file of ` + "`--config FILE`" + `
3. the environment: ` + "`CHRONIK_`" + ` and the name in capitals, with underscores for dots. ` + "`CHRONIK_NODE_ID`" + ` sets ` + "`node.id`" + `.
4. the flags of ` + "`chronik start`" + `; ` + "`--set name=value`" + ` sets any setting

A size is a whole number with B, KiB, MiB, GiB, TiB, KB, MB, GB or TB; without a unit it means bytes. A duration looks like 100ms, 10s, 5m, 1h or 7d.
Blanks and a pair of quotes around a value are ignored, because ` + "`docker run --env-file`" + ` passes them on. The file is UTF-8 or UTF-16.
The node refuses unknown settings and wrong values. ` + "`chronik config check`" + ` finds them without starting a node;
` + "`chronik config print`" + ` shows every value and its origin.
`)
	section := ""
	for i := range settings {
		s := &settings[i]
		if sec, _, _ := strings.Cut(s.name, "."); sec != section {
			section = sec
			fmt.Fprintf(&b, "\n## %s\n\n| setting | default | meaning |\n|---|---|---|\n", sec)
		}
		def := "empty"
		if s.def != "" {
			def = "`" + s.def + "`"
		}
		doc := strings.ReplaceAll(s.doc, "|", "\\|")
		if s.flag != "" {
			doc += " Flag `--" + s.flag + "`."
		}
		if s.alias != "" {
			doc += " Also `" + s.alias + "` in the environment."
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", s.name, def, doc)
	}
	b.WriteString(`
## Example

` + "```toml" + `
[node]
id = 1
data_dir = "/var/lib/chronik"

[kafka]
listen = "0.0.0.0:9092"
advertised = "broker-1.example.com:9092"

[admin]
listen = "10.0.0.1:9292" # an address in a private network, unless admin.security asks for logins

[cluster]
peers = ["1@broker-1.example.com:9192", "2@broker-2.example.com:9192", "3@broker-3.example.com:9192"]
` + "```" + `
`)
	return b.String()
}
