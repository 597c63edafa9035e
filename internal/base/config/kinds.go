package config

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/dustin/go-humanize"

	"chronik/internal/base/ident"
)

// kind is the type of a value. It decides which TOML types are accepted.
type kind int

const (
	kindText kind = iota
	kindInt
	kindBool
	kindSize
	kindDuration
	kindAddr
	kindPeers
	kindList
	kindListeners
)

// want describes the kind for error messages.
func (k kind) want() string {
	switch k {
	case kindInt:
		return "an integer"
	case kindBool:
		return "true or false"
	case kindSize:
		return "a size such as 512MiB, or a number of bytes"
	case kindDuration:
		return "a duration such as 100ms, 10s, 1h or 7d"
	case kindAddr:
		return "host:port"
	case kindPeers:
		return "nodes such as 1@host:9192,2@host:9192"
	case kindList:
		return "a list, separated by commas"
	case kindListeners:
		return "listeners such as outside=sasl_ssl://0.0.0.0:9094?advertised=broker-1.example.com:9094"
	case kindText:
	}
	return "a string"
}

func (s setting) withFlag(flag string) setting   { s.flag = flag; return s }
func (s setting) withAlias(alias string) setting { s.alias = alias; return s }

// check adds a check that runs before the value is stored.
func (s setting) check(ok func(text string) error) setting {
	parse := s.parse
	s.parse = func(c *Config, text string) error {
		if err := ok(text); err != nil {
			return err
		}
		return parse(c, text)
	}
	return s
}

// orAuto also accepts "auto". Then mark stores a special value, which derive replaces.
func (s setting) orAuto(mark func(*Config)) setting {
	parse := s.parse
	s.parse = func(c *Config, text string) error {
		if text == "auto" {
			mark(c)
			return nil
		}
		return parse(c, text)
	}
	return s
}

// zeroIsAuto lets a duration be "auto". Its value is 0 then, and stays so: the running node decides.
func (s setting) zeroIsAuto(at func(*Config) *time.Duration) setting {
	text := s.text
	s.text = func(c *Config) string {
		if *at(c) == 0 {
			return "auto"
		}
		return text(c)
	}
	return s.orAuto(func(c *Config) { *at(c) = 0 })
}

// intPtr accesses an integer field of any type.
type intPtr struct {
	set func(int64)
	get func() int64
}

func ref[T int | int64 | uint64 | ident.NodeID](p *T) intPtr {
	return intPtr{func(v int64) { *p = T(v) }, func() int64 { return int64(*p) }}
}

// millis accesses a duration as a number of milliseconds.
func millis(p *time.Duration) intPtr {
	return intPtr{func(v int64) { *p = time.Duration(v) * time.Millisecond }, func() int64 { return p.Milliseconds() }}
}

func textSetting(name, def, doc string, at func(*Config) *string) setting {
	return setting{
		name: name, kind: kindText, def: def, values: "text", doc: doc,
		parse: func(c *Config, text string) error { *at(c) = text; return nil },
		text:  func(c *Config) string { return *at(c) },
	}
}

// listSetting is a list without empty entries.
func listSetting(name, def, doc string, at func(*Config) *[]string) setting {
	return setting{
		name: name, kind: kindList, def: def, values: "list", doc: doc,
		parse: func(c *Config, text string) error {
			*at(c) = slices.DeleteFunc(List(text), func(s string) bool { return s == "" })
			return nil
		},
		text: func(c *Config) string { return strings.Join(*at(c), ",") },
	}
}

func addrSetting(name, def, doc string, at func(*Config) *string) setting {
	s := textSetting(name, def, doc, at)
	s.kind, s.values = kindAddr, "address"
	return s.check(oneAddress)
}

func enumSetting(name, def, doc string, at func(*Config) *string, values ...string) setting {
	s := textSetting(name, def, doc, at)
	s.values = "`" + strings.Join(values, "`, `") + "`"
	return s.check(func(text string) error {
		if !slices.Contains(values, text) {
			return fmt.Errorf("%q is none of %s", text, strings.Join(values, ", "))
		}
		return nil
	})
}

func boolSetting(name, def, doc string, at func(*Config) *bool) setting {
	return setting{
		name: name, kind: kindBool, def: def, values: "`true`, `false`", doc: doc,
		parse: func(c *Config, text string) error {
			switch text {
			case "true":
				*at(c) = true
			case "false":
				*at(c) = false
			default:
				return fmt.Errorf("want true or false, got %q", text)
			}
			return nil
		},
		text: func(c *Config) string { return strconv.FormatBool(*at(c)) },
	}
}

func intSetting(name, def string, lo, hi int64, doc string, at func(*Config) intPtr) setting {
	return setting{
		name: name, kind: kindInt, def: def, values: fmt.Sprintf("%d to %d", lo, hi), doc: doc,
		parse: func(c *Config, text string) error {
			n, err := strconv.ParseInt(strings.ReplaceAll(text, "_", ""), 10, 64)
			if err != nil {
				return fmt.Errorf("want an integer, got %q", text)
			}
			if n < lo || n > hi {
				return fmt.Errorf("%d is outside %d to %d", n, lo, hi)
			}
			at(c).set(n)
			return nil
		},
		text: func(c *Config) string { return strconv.FormatInt(at(c).get(), 10) },
	}
}

func sizeSetting(name, def string, lo, hi Size, doc string, at func(*Config) *Size) setting {
	return setting{
		name: name, kind: kindSize, def: def, values: fmt.Sprintf("%s to %s", lo, hi), doc: doc,
		parse: func(c *Config, text string) error {
			n, err := ParseSize(text)
			if err != nil {
				return err
			}
			if n < lo || n > hi {
				return fmt.Errorf("%s is outside %s to %s", n, lo, hi)
			}
			*at(c) = n
			return nil
		},
		text: func(c *Config) string { return at(c).String() },
	}
}

func durationSetting(name, def string, lo, hi time.Duration, doc string, at func(*Config) *time.Duration) setting {
	return setting{
		name: name, kind: kindDuration, def: def, values: durationText(lo) + " to " + durationText(hi), doc: doc,
		parse: func(c *Config, text string) error {
			d, err := ParseDuration(text)
			if err != nil {
				return fmt.Errorf("want %s, got %q", kindDuration.want(), text)
			}
			if d < lo || d > hi {
				return fmt.Errorf("%s is outside %s to %s", durationText(d), durationText(lo), durationText(hi))
			}
			*at(c) = d
			return nil
		},
		text: func(c *Config) string { return durationText(*at(c)) },
	}
}

// durationText is Duration.String without zero minutes and seconds.
func durationText(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

func peersSetting(name, doc string, at func(*Config) *[]Peer) setting {
	return setting{
		name: name, kind: kindPeers, values: "list", doc: doc,
		parse: func(c *Config, text string) (err error) { *at(c), err = parsePeers(text); return err },
		text: func(c *Config) string {
			var parts []string
			for _, p := range *at(c) {
				parts = append(parts, p.ID.String()+"@"+p.Addr)
			}
			return strings.Join(parts, ",")
		},
	}
}

func parsePeers(text string) ([]Peer, error) {
	if strings.TrimSpace(text) == "" {
		return nil, nil
	}
	var out []Peer
	for _, part := range List(text) {
		id, addr, ok := strings.Cut(part, "@")
		if !ok {
			return nil, fmt.Errorf("peer %q: want id@host:port", part)
		}
		n, err := strconv.ParseInt(id, 10, 32)
		if err != nil || n < 1 {
			return nil, fmt.Errorf("peer %q: the id must be 1 to %d", part, math.MaxInt32)
		}
		if err := checkAddr(addr); err != nil {
			return nil, fmt.Errorf("peer %q: %w", part, err)
		}
		if host, _, _ := net.SplitHostPort(addr); isWildcard(host) {
			return nil, fmt.Errorf("peer %q: other nodes cannot connect to %q", part, host)
		}
		for _, p := range out {
			switch {
			case p.ID == ident.NodeID(n):
				return nil, fmt.Errorf("peer %q: node %d is named twice", part, n)
			case p.Addr == addr:
				return nil, fmt.Errorf("peer %q: the address is node %d's", part, p.ID)
			}
		}
		out = append(out, Peer{ident.NodeID(n), addr})
	}
	return out, nil
}

// longerThanRestart refuses times in which a node may restart, except 0.
func longerThanRestart(text string) error {
	if d, err := ParseDuration(text); err == nil && d > 0 && d < 10*time.Second {
		return fmt.Errorf("%s is less than 10s, and a node may take that long to restart; 0s switches it off",
			durationText(d))
	}
	return nil
}

func notEmpty(text string) error {
	if strings.TrimSpace(text) == "" {
		return fmt.Errorf("must not be empty")
	}
	return nil
}

// checkAddr checks host:port; the host may be empty.
func checkAddr(text string) error {
	_, port, err := net.SplitHostPort(text)
	if err != nil {
		return fmt.Errorf("want host:port, got %q", text)
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return fmt.Errorf("%q: the port must be 1 to 65535", text)
	}
	return checkHost(text)
}

// checkHost checks the host of host:port.
func checkHost(text string) error {
	if host, _, _ := net.SplitHostPort(text); !isHost(host) {
		return fmt.Errorf("%q: %q is no host name", text, host)
	}
	return nil
}

// isHost reports whether host can be a host name or an IP address. Other text, such as a variable that was not
// replaced, would only fail when another program connects.
func isHost(host string) bool {
	address, _, _ := strings.Cut(host, "%") // the zone of an IPv6 address
	return net.ParseIP(address) != nil || !strings.ContainsFunc(host, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsMark(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.", r)
	})
}

// oneAddress refuses a list of addresses.
func oneAddress(text string) error {
	if list := List(text); len(list) > 1 {
		return fmt.Errorf("%q is a list of %d addresses, and only one is possible", text, len(list))
	}
	return nil
}

// storeURL checks the URL of an object store. Its errors do not contain the URL, because it may contain
// credentials. A URL with credentials is refused, because 'chronik config print' shows all settings.
func storeURL(text string) error {
	if text == "" {
		return nil
	}
	u, err := url.Parse(text)
	switch {
	case err != nil:
		return errors.New("it is no URL")
	case u.User != nil:
		return errors.New("credentials belong into the environment (AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, " +
			"AZURE_STORAGE_KEY), not into the URL")
	case u.Scheme == "file" && u.Host == "" && strings.HasPrefix(u.Path, "/"):
		return storeParameters(u)
	case u.Scheme == "s3" && u.Host != "":
		return storeParameters(u, "endpoint", "region", "style")
	case u.Scheme == "azure" && u.Host != "" && strings.Trim(u.Path, "/") != "":
		return storeParameters(u, "endpoint")
	case u.Scheme == "azure":
		return errors.New("want azure://account/container/prefix")
	case u.Scheme == "file":
		return errors.New("want file:///absolute/directory")
	case u.Scheme == "s3":
		return errors.New("want s3://bucket/prefix")
	}
	return errors.New("want file:///absolute/directory, s3://bucket/prefix or azure://account/container/prefix")
}

// storeParameters refuses parameters that the object store does not know. They may be credentials.
func storeParameters(u *url.URL, known ...string) error {
	parameters, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return errors.New("the part after the question mark is not name=value&name=value")
	}
	for name, values := range parameters {
		if !slices.Contains(known, name) {
			return errors.New("the URL has an unknown parameter: s3:// has endpoint, region and style, and " +
				"azure:// has endpoint. Credentials belong into the environment")
		}
		if e, err := url.Parse(values[0]); name == "endpoint" && (err != nil || e.User != nil || e.RawQuery != "") {
			return errors.New("the endpoint must be http://host:port or https://host")
		}
		if name == "style" && values[0] != "host" && values[0] != "path" {
			return errors.New("the style must be host or path")
		}
	}
	return nil
}

// Size is a number of bytes.
type Size int64

// sizeForm limits what the library reads. It would take 1,5GB for 15GB, and 1g, which is 1GiB for Java, for 1GB.
var sizeForm = regexp.MustCompile(`^(?i)\d+\s*(b|[kmgt](b|ib?))?$`)

// ParseSize reads a size: a whole number and a unit (B, KiB, MiB, GiB, TiB, the same as Ki to Ti, or
// KB, MB, GB, TB of powers of 1000), in any case; no unit means bytes.
func ParseSize(text string) (Size, error) {
	if strings.ContainsAny(text, ".,") {
		return 0, fmt.Errorf("want a size with a whole number, such as 1536MiB for 1.5GiB, got %q", text)
	}
	plain := strings.NewReplacer("_", "", "\u00a0", " ").Replace(text)
	n, err := humanize.ParseBytes(plain)
	if err != nil || n > math.MaxInt64 || !sizeForm.MatchString(plain) {
		return 0, fmt.Errorf("want %s, got %q", kindSize.want(), text)
	}
	return Size(n), nil
}

// String writes the size with the largest binary unit that divides it. The library would round it.
func (s Size) String() string {
	for i, unit := range []string{"TiB", "GiB", "MiB", "KiB"} {
		if bytes := Size(1) << (40 - 10*i); s != 0 && s%bytes == 0 {
			return fmt.Sprintf("%d%s", s/bytes, unit)
		}
	}
	return strconv.FormatInt(int64(s), 10)
}
