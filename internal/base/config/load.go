package config

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"unicode"

	"github.com/pelletier/go-toml/v2"

	"chronik/internal/base/hint"
	"chronik/internal/base/textfile"
)

// LoadOptions are the sources of settings besides the defaults.
type LoadOptions struct {
	File  string            // a TOML file, or empty
	Env   []string          // in the form of os.Environ; only CHRONIK_* sets something
	Flags map[string]string // by the name of the setting
	// NoCertificates accepts settings that need certificates and do not name them, or that secure only some ports.
	// It is for the command that creates the certificates and prints the missing settings.
	NoCertificates bool
}

const envPrefix = "CHRONIK_"

// Load merges the defaults, the file, the environment and the flags, computes the values that depend on other settings,
// and checks the result. Its errors are *hint.Error or *FlagError.
func Load(opt LoadOptions) (*Config, error) {
	if err := CheckVariables(opt.Env); err != nil {
		return nil, err
	}

	l := &loader{c: &Config{origins: map[string]string{}}}
	for i := range settings {
		if err := settings[i].parse(l.c, settings[i].def); err != nil {
			return nil, &hint.Error{Msg: fmt.Sprintf("default of %s: %v", settings[i].name, err)}
		}
	}
	if opt.File != "" {
		data, err := os.ReadFile(opt.File)
		if err != nil {
			return nil, &hint.Error{
				Msg: fmt.Sprintf("cannot read the configuration: %v", err), Hint: "--config names a TOML file",
			}
		}
		text, err := textfile.Decode(data)
		if at := (*textfile.LineError)(nil); errors.As(err, &at) {
			return nil, &hint.Error{
				Msg:  fmt.Sprintf("%s:%d: %v", opt.File, at.Line, at.Err),
				Hint: "save the file as UTF-8, without changes to its text",
			}
		}
		if err := l.file(opt.File, text); err != nil {
			return nil, err
		}
	}
	if err := l.env(opt.Env); err != nil {
		return nil, err
	}
	if err := l.flags(opt.Flags); err != nil {
		return nil, err
	}
	if err := l.c.checkOtherImages(opt.Env); err != nil {
		return nil, err
	}
	l.c.derive()
	if err := l.c.Validate(); err != nil {
		return nil, err
	}
	if !opt.NoCertificates {
		if err := l.c.checkCertificates(); err != nil {
			return nil, err
		}
		if err := l.c.checkOpenPorts(); err != nil {
			return nil, err
		}
	}
	return l.c, nil
}

type loader struct{ c *Config }

// set stores text as the value of s. at is the place of the text, for errors.
func (l *loader) set(s *setting, text, at string) error {
	if err := l.parse(s, text); err != nil {
		return &hint.Error{Msg: fmt.Sprintf("%s: %s: %v", at, s.name, err), Hint: s.advice()}
	}
	l.c.origins[s.name] = at
	return nil
}

// advice describes the values that s accepts.
func (s *setting) advice() string {
	if s.def != "" {
		return fmt.Sprintf("%s is %s; the default is %s", s.name, s.kind.want(), s.def)
	}
	return fmt.Sprintf("%s is %s", s.name, s.kind.want())
}

func (l *loader) env(env []string) error {
	env = slices.Clone(env)
	slices.Sort(env) // an alias sorts before the full name, so the full name takes precedence
	for _, kv := range env {
		name, value := cutVariable(kv)
		s := findEnv(name)
		if s == nil {
			continue
		}
		if err := withoutComment(s, value); err != nil {
			return &hint.Error{Msg: fmt.Sprintf("environment %s: %s: %v", name, s.name, err), Hint: s.advice()}
		}
		if err := l.set(s, value, "environment "+name); err != nil {
			return err
		}
	}
	return nil
}

// cutVariable splits NAME=value. It drops the byte-order mark with which an environment file may begin.
func cutVariable(text string) (name, value string) {
	name, value, _ = strings.Cut(strings.TrimPrefix(text, "\ufeff"), "=")
	return name, value
}

func (s *setting) envName() string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(s.name, ".", "_"))
}

func findEnv(name string) *setting {
	if !strings.HasPrefix(name, envPrefix) {
		return nil
	}
	for i := range settings {
		if s := &settings[i]; s.envName() == name || s.alias == name {
			return s
		}
	}
	return nil
}

func (l *loader) flags(flags map[string]string) error {
	names := slices.Sorted(maps.Keys(flags))
	for _, name := range names {
		s := find(name)
		if s == nil {
			return &FlagError{&hint.Error{
				Msg:  fmt.Sprintf("flag --set %s: no such setting%s", name, suggestSetting(name)),
				Hint: "'chronik config print' lists all settings",
			}}
		}
		if err := l.parse(s, flags[name]); err != nil {
			return &FlagError{&hint.Error{Msg: fmt.Sprintf("%s: %s: %v", s.flagName(), s.name, err), Hint: s.advice()}}
		}
		l.c.origins[s.name] = s.flagName()
	}
	return nil
}

func (s *setting) flagName() string {
	if s.flag != "" {
		return "flag --" + s.flag
	}
	return "flag --set"
}

// kafkaNames has our names for common settings of Kafka's brokers.
var kafkaNames = map[string]string{
	"advertised.listeners":             "kafka.advertised",
	"auto.create.topics.enable":        "topic.auto_create",
	"broker.id":                        "node.id",
	"broker.rack":                      "node.rack",
	"default.replication.factor":       "cluster.replication_factor",
	"group.initial.rebalance.delay.ms": "group.initial_rebalance_delay",
	"listeners":                        "kafka.listen",
	"log.dirs":                         "node.data_dir",
	"log.retention.bytes":              "topic.retention_bytes",
	"log.retention.hours":              "topic.retention",
	"log.retention.ms":                 "topic.retention",
	"log.segment.bytes":                "topic.segment_bytes",
	"max.connections":                  "kafka.max_connections",
	"max.connections.per.ip":           "kafka.max_connections_per_ip",
	"max.connections.per.ip.overrides": "kafka.max_connections_per_ip_overrides",
	"message.max.bytes":                "topic.max_message_bytes",
	"num.partitions":                   "topic.default_partitions",
	"offsets.retention.minutes":        "group.offsets_retention",
}

// suggestSetting returns the end of the message about an unknown setting.
func suggestSetting(name string) string {
	if ours := kafkaNames[name]; ours != "" {
		return "; Chronik has " + ours + " instead"
	}
	names := make([]string, len(settings))
	for i := range settings {
		names[i] = settings[i].name
	}
	return DidYouMean(name, names)
}

// file reads a TOML document.
func (l *loader) file(name string, data []byte) error {
	var document map[string]any
	err := toml.Unmarshal(data, &document)
	if syntax, ok := errors.AsType[*toml.DecodeError](err); ok {
		line, _ := syntax.Position()
		return &hint.Error{
			Msg:  fmt.Sprintf("%s:%d: not TOML: %s", name, line, strings.TrimPrefix(err.Error(), "toml: ")),
			Hint: syntaxAdvice(strings.Split(string(data), "\n")[line-1]),
		}
	}
	if err != nil {
		return fileErrorf(name, "", "not TOML: %v", err)
	}
	return l.table(name, "", document)
}

func fileErrorf(file, advice, format string, args ...any) error {
	return &hint.Error{Msg: file + ": " + fmt.Sprintf(format, args...), Hint: advice}
}

// syntaxAdvice names the usual reasons why a line is not TOML. The parser only names the first byte that it does not
// expect.
func syntaxAdvice(line string) string {
	switch {
	case strings.ContainsFunc(line, func(r rune) bool { return r > unicode.MaxASCII && trimWhitespace(string(r)) == "" }):
		return "the line has a non-ASCII space, as in text copied from a web page: type the spaces again"
	case strings.ContainsAny(line, "“”„‘’«»"):
		return `the line has typographic quotes: type " instead`
	case strings.Contains(line, `\`):
		return `a text with \ must be in single quotes`
	}
	return `the file must be TOML, with quotes around texts, for example:  [node]  id = 1  rack = "r1"`
}

// table stores the values of a table, whose settings begin with prefix.
func (l *loader) table(file, prefix string, table map[string]any) error {
	for _, key := range slices.Sorted(maps.Keys(table)) {
		name := prefix + key
		inner, isTable := table[key].(map[string]any)
		isSection := slices.ContainsFunc(settings, func(s setting) bool { return strings.HasPrefix(s.name, name+".") })

		var err error
		switch {
		case isTable && !isSection && prefix == "":
			err = fileErrorf(file, "the sections are "+strings.Join(sections(), ", "), "no such section [%s]%s", name,
				DidYouMean(name, sections()))
		case isTable && (isSection || len(inner) > 0):
			err = l.table(file, name+".", inner)
		default:
			err = l.value(file, name, table[key])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func sections() (names []string) {
	for i := range settings {
		if name, _, _ := strings.Cut(settings[i].name, "."); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func (l *loader) value(file, name string, v any) error {
	s := find(name)
	switch section, rest, _ := strings.Cut(name, "."); {
	case s == nil && find(rest) != nil:
		return fileErrorf(file, "move this line above the first [section] of the file",
			"no such setting %s: %s stands in the section [%s]", name, rest, section)
	case s == nil:
		return fileErrorf(file, "'chronik config print' lists all settings", "no such setting %s%s", name,
			suggestSetting(name))
	case l.c.origins[s.name] != "": // TOML takes "node.id" in quotes for another key
		return fileErrorf(file, "", "%s is set twice", name)
	}

	text, ok := valueText(s, v)
	if !ok {
		return fileErrorf(file, s.advice(), "%s: want %s, got %s", name, s.kind.want(), describe(v))
	}
	return l.set(s, text, file)
}

// valueText returns a TOML value in the form that parse accepts. It returns false if the value has the wrong type
// for s.
func valueText(s *setting, v any) (string, bool) {
	switch v := v.(type) {
	case string:
		auto := s.kind == kindInt && v == "auto" && s.def == "auto"
		unset := s.kind == kindBool && v == "" && s.def == ""
		return v, auto || unset || (s.kind != kindInt && s.kind != kindBool)
	case int64:
		return fmt.Sprint(v), s.kind == kindInt || s.kind == kindSize
	case bool:
		return fmt.Sprint(v), s.kind == kindBool
	case []any:
		var parts []string
		for _, member := range v {
			if text, ok := member.(string); ok {
				parts = append(parts, text)
			}
		}
		isList := s.kind == kindPeers || s.kind == kindList || s.kind == kindListeners
		return strings.Join(parts, ","), isList && len(parts) == len(v)
	}
	return "", false
}

// describe describes a TOML value for an error message.
func describe(v any) string {
	switch v.(type) {
	case string:
		return fmt.Sprintf("the string %q", v)
	case int64:
		return fmt.Sprint("the integer ", v)
	case float64:
		return fmt.Sprint("the float ", v)
	case bool:
		return fmt.Sprint(v)
	case []any:
		return "an array"
	case map[string]any:
		return "a table"
	}
	return "a date"
}

// DidYouMean proposes the most similar name, if there is a similar one.
func DidYouMean(name string, names []string) string {
	if near := nearest(name, names); near != "" {
		return "; did you mean " + near + "?"
	}
	return ""
}

// Resembles reports whether text is name, or a misspelling of it in any case. It is much stricter than DidYouMean,
// for input in which unknown names are allowed.
func Resembles(text, name string) bool {
	edits := min(1+len(name)/10, 2)
	return len(text) <= len(name)+edits && distance(strings.ToLower(text), strings.ToLower(name)) <= edits
}

// nearest returns the most similar name, or "" if none is similar.
func nearest(name string, names []string) string {
	best, at := len(name)/2+1, ""
	for _, n := range names {
		if d := distance(name, n); d < best {
			best, at = d, n
		}
	}
	return at
}

// distance returns how many insertions, deletions, replacements and swaps of neighbours are needed to turn
// a into b.
func distance(a, b string) int {
	before, prev, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range prev {
		prev[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			row[j] = min(prev[j]+1, row[j-1]+1, prev[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
		before, prev, row = prev, row, before
	}
	return prev[len(b)]
}
