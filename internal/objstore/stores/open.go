package stores

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
)

// Options are the options of Open. Zero fields take the default in brackets.
type Options struct {
	// FS holds the directories of file URLs [the operating system's].
	FS vfs.FS
	// Stall is the time without a byte after which a call ends [30 s].
	Stall time.Duration

	// transport replaces the network in tests.
	transport http.RoundTripper
}

const defaultStall = 30 * time.Second

// Open returns the bucket of a URL. It does not connect to it.
func Open(rawURL string, opt Options) (bucket.Bucket, error) {
	opt.FS = cmp.Or(opt.FS, vfs.Default)
	if opt.Stall <= 0 {
		opt.Stall = defaultStall
	}
	u, err := url.Parse(rawURL)
	if err != nil {
		return nil, errors.New("object store: its URL is none") // err quotes the URL, which may have a secret
	}
	switch {
	case u.User != nil:
		return nil, fmt.Errorf("object store %s: credentials belong into the environment (AWS_ACCESS_KEY_ID, "+
			"AWS_SECRET_ACCESS_KEY, AZURE_STORAGE_KEY)", shown(u))
	case u.Scheme == "file" && u.Host == "" && strings.HasPrefix(u.Path, "/"):
		if u.RawQuery != "" {
			return nil, fmt.Errorf("object store %s: a directory takes no parameters", shown(u))
		}
		return newDir(opt, u.Path), nil
	case u.Scheme == "s3" && u.Host != "":
		return openS3(u, opt)
	case u.Scheme == "azure":
		b, err := openAzure(u, opt)
		if err != nil {
			return nil, fmt.Errorf("object store %s: %w", shown(u), err)
		}
		return b, nil
	}
	return nil, fmt.Errorf("object store %q: want %s", shown(u), URLForms)
}

// URLForms names the kinds of stores, for errors and help texts.
const URLForms = "file:///directory, s3://bucket/prefix or azure://account/container/prefix"

// prefixOf returns the beginning of all names of a store. It is empty, or ends in a slash.
func prefixOf(urlPath string) (string, error) {
	prefix := strings.Trim(path.Clean("/"+urlPath), "/")
	if prefix == "" {
		return "", nil
	}
	if len(prefix) > bucket.MaxPrefixBytes {
		return "", fmt.Errorf("a prefix of %d bytes: the limit is %d", len(prefix), bucket.MaxPrefixBytes)
	}
	if err := bucket.CheckName(prefix); err != nil {
		return "", fmt.Errorf("prefix: %w", err)
	}
	return prefix + "/", nil
}

// shown returns the URL for error messages. It leaves out the parts that may have credentials: user, password
// and parameters.
func shown(u *url.URL) string {
	s := *u
	s.User = nil
	s.Opaque = ""
	s.RawQuery = ""
	s.Fragment = ""
	s.RawFragment = ""
	return s.String()
}

// opError adds the operation, the store and the object to an error.
func opError(op string, b fmt.Stringer, name string, err error) error {
	if err == nil {
		return nil
	}
	return &bucket.Error{Store: b.String(), Op: op, Name: name, Err: err}
}
