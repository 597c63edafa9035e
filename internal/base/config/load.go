package config

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"chronik/internal/base/hint"
	"chronik/internal/base/textfile"

	"github.com/pelletier/go-toml/v2/unstable"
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

// file reads a TOML document. It walks the syntax tree, which has the line of each key. toml.Unmarshal would also refuse
// kafka.security above a section [kafka], which is how 'chronik cert node' has users add their settings.
func (l *loader) file(name string, data []byte) error {
	d := &document{l: l, name: name, lines: map[string]int{}}
	d.p.Reset(data)
	var section []string
	for d.p.NextExpression() {
		e := d.p.Expression()
		key, line := d.key(e)
		switch e.Kind {
		case unstable.Table:
			section = key
			if err := d.section(section, line); err != nil {
				return err
			}
		case unstable.ArrayTable:
			return d.errorf(line, "", "[[%s]]: no setting is a list of tables", strings.Join(key, "."))
		case unstable.KeyValue:
			if err := d.value(append(slices.Clone(section), key...), line, e.Value()); err != nil {
				return err
			}
		default: // a comment
		}
	}
	if err := d.p.Error(); err != nil {
		return d.syntax(data, err)
	}
	return nil
}

type document struct {
	l     *loader
	name  string
	p     unstable.Parser
	lines map[string]int // line of the first occurrence of each key and section
}

func (d *document) errorf(line int, advice, format string, args ...any) error {
	return &hint.Error{Msg: fmt.Sprintf("%s:%d: ", d.name, line) + fmt.Sprintf(format, args...), Hint: advice}
}

func (d *document) syntax(data []byte, err error) error {
	line := 1 + strings.Count(string(data), "\n")
	if pe, ok := errors.AsType[*unstable.ParserError](err); ok && len(pe.Highlight) > 0 {
		line = d.p.Shape(d.p.Range(pe.Highlight)).Start.Line
	}
	return d.errorf(line, syntaxAdvice(strings.Split(string(data), "\n")[line-1]), "not TOML: %v", err)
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

// key returns the parts of an expression's key and its line.
func (d *document) key(e *unstable.Node) (parts []string, line int) {
	for it := e.Key(); it.Next(); {
		n := it.Node()
		if line == 0 {
			line = d.p.Shape(n.Raw).Start.Line
		}
		parts = append(parts, string(n.Data))
	}
	return parts, line
}

func (d *document) section(path []string, line int) error {
	name := strings.Join(path, ".")
	if first, ok := d.lines["["+name+"]"]; ok {
		return d.errorf(line, "", "section [%s] stands in line %d already", name, first)
	}
	d.lines["["+name+"]"] = line
	var names []string
	for i := range settings {
		if strings.HasPrefix(settings[i].name, name+".") {
			return nil
		}
		s, _, _ := strings.Cut(settings[i].name, ".")
		if !slices.Contains(names, s) {
			names = append(names, s)
		}
	}
	return d.errorf(line, "the sections are "+strings.Join(names, ", "), "no such section [%s]%s", name,
		DidYouMean(name, names))
}

func (d *document) value(path []string, line int, v *unstable.Node) error {
	name := strings.Join(path, ".")
	if v.Kind == unstable.InlineTable {
		for it := v.Children(); it.Next(); {
			kv := it.Node()
			key, at := d.key(kv)
			if err := d.value(append(slices.Clone(path), key...), at, kv.Value()); err != nil {
				return err
			}
		}
		return nil
	}
	s := find(name)
	if section, rest, _ := strings.Cut(name, "."); s == nil && find(rest) != nil {
		return d.errorf(line, "move this line above the first [section] of the file",
			"no such setting %s: %s stands in the section [%s]", name, rest, section)
	}
	if s == nil {
		return d.errorf(line, "'chronik config print' lists all settings", "no such setting %s%s", name,
			suggestSetting(name))
	}
	if first, ok := d.lines[name]; ok {
		return d.errorf(line, "", "%s is set in line %d already", name, first)
	}
	d.lines[name] = line
	text, ok := valueText(s, v)
	if !ok {
		return d.errorf(line, s.advice(), "%s: want %s, got %s", name, s.kind.want(), describe(v))
	}
	return d.l.set(s, text, fmt.Sprintf("%s:%d", d.name, line))
}

// valueText returns a TOML value in the form that parse accepts. It returns false if the value has the wrong type
// for s.
func valueText(s *setting, v *unstable.Node) (string, bool) {
	switch v.Kind {
	case unstable.String:
		text := string(v.Data)
		auto := s.kind == kindInt && text == "auto" && s.def == "auto"
		unset := s.kind == kindBool && text == "" && s.def == ""
		return text, auto || unset || (s.kind != kindInt && s.kind != kindBool)
	case unstable.Integer:
		return string(v.Data), s.kind == kindInt || s.kind == kindSize
	case unstable.Bool:
		return string(v.Data), s.kind == kindBool
	case unstable.Array:
		if s.kind != kindPeers && s.kind != kindList && s.kind != kindListeners {
			return "", false
		}
		var parts []string
		for it := v.Children(); it.Next(); {
			if it.Node().Kind != unstable.String {
				return "", false
			}
			parts = append(parts, string(it.Node().Data))
		}
		return strings.Join(parts, ","), true
	default:
		return "", false
	}
}

// describe describes a TOML value for an error message.
func describe(v *unstable.Node) string {
	switch v.Kind {
	case unstable.String:
		return "the string " + strconv.Quote(string(v.Data))
	case unstable.Integer:
		return "the integer " + string(v.Data)
	case unstable.Float:
		return "the float " + string(v.Data)
	case unstable.Bool:
		return string(v.Data)
	case unstable.Array:
		return "an array"
	default:
		return "a date"
	}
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
