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
	if (s.kind == kindInt || s.kind == kindBool) && text != "" {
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

// referenceStart is the text before the tables. A raw string cannot have backticks, so ´ stands for them.
const referenceStart = `# Node settings

<!-- Generated from internal/base/config. Change the table there and run make docs. -->

This page lists the settings that a node reads when it starts. Each of them is optional.
[Topics](topic-settings.md) and [groups](group-settings.md) have their own settings, which you can change at any time.
The settings ´group.consumer.*´, ´group.share.*´ and ´group.streams.*´ are the
[defaults and bounds](group-settings.md#defaults-and-bounds) of groups.

A setting with the mark † is a [cluster setting](cluster-settings.md): the cluster stores one value for all nodes. That
value changes only when the files of all nodes name the new one. ´chronik cluster settings´ shows the values in force.

´´´console
$ chronik config print --set topic.retention=3d | grep '^retention '
retention = "72h"                                # flag --set
´´´

´chronik config print´ shows each value and where it comes from. ´chronik config check´ finds unknown settings and
wrong values, with which a node would not start.

## Where a value comes from

The last source in this list that has a value wins:

1. The default.
2. The TOML file that ´--config FILE´ names. It is UTF-8, or UTF-16 with a byte-order mark.
3. The environment. Write ´CHRONIK_´ and the name in capitals, with underscores for dots: ´CHRONIK_NODE_ID´ sets
   ´node.id´. An environment variable that begins with ´CHRONIK_´ and is no setting is an error, like an
   unknown name in the file. Those of the client commands and of Kubernetes' services are exempt.
4. The flags of ´chronik start´. ´--set name=value´ sets any setting.

´´´toml
[node]
id = 1
data_dir = "/var/lib/chronik"

[kafka]
listen = "0.0.0.0:9092"
advertised = "broker-1.example.com:9092"

[admin]
listen = "10.0.0.1:9292" # an address in a private network, unless admin.security requires authentication

[cluster]
peers = ["1@broker-1.example.com:9192", "2@broker-2.example.com:9192", "3@broker-3.example.com:9192"]
´´´

## How to write a value

- A size is a whole number with B, KiB, MiB, GiB, TiB, KB, MB, GB or TB. Without a unit it means bytes.
- A duration looks like 100ms, 10s, 5m, 1h or 7d.
- A list has commas between its members. In the file it can also be an array.
- The node ignores whitespace and a pair of quotes around a value, because ´docker run --env-file´ passes them on.
`

// Reference returns the text of docs/reference/node-settings.md.
func Reference() string {
	var b strings.Builder
	b.WriteString(strings.ReplaceAll(referenceStart, "´", "`"))
	section := ""
	for i := range settings {
		s := &settings[i]
		if sec, _, _ := strings.Cut(s.name, "."); sec != section {
			section = sec
			fmt.Fprintf(&b, "\n## %s\n\n| setting | default | values | meaning |\n|---|---|---|---|\n", sec)
		}
		def := "empty"
		if s.def != "" {
			def = "`" + s.def + "`"
		}
		doc := strings.ReplaceAll(s.doc, "|", "\\|")
		if s.flag != "" {
			doc += " The flag `--" + s.flag + "` sets it."
		}
		if s.alias != "" {
			doc += " So does `" + s.alias + "` in the environment."
		}
		if s.safer != nil {
			doc = "† " + doc
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", s.name, def, s.values, doc)
	}
	return b.String()
}
