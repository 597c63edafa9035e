package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"chronik/internal/base/vfs"
)

const (
	// MaxObjectBytes is the maximal size of an object.
	MaxObjectBytes = 64 << 20
	// MaxPrefixBytes is the maximal length of a prefix. S3 and Azure accept names of 1,024 bytes, and those of package
	// layout have at most 123 and a slash before them.
	MaxPrefixBytes = 900
	maxNameBytes   = 900
)

var (
	// ErrNotFound reports that there is no object of that name.
	ErrNotFound = errors.New("object not found")
	// ErrExists reports that PutIfAbsent found an object of that name. The caller itself may have written it,
	// because a request whose answer was lost is sent again.
	ErrExists = errors.New("object exists")
	// ErrArchived reports an object in an archive class. It cannot be read or copied until an operator thaws it.
	ErrArchived = errors.New("the object is in an archive class, and must be thawed before it can be read")
	// ErrStalled reports that no byte arrived or left for Options.Stall.
	ErrStalled = errors.New("object store makes no progress")
	// ErrTooLarge reports an object above MaxObjectBytes.
	ErrTooLarge = errors.New("object too large")
)

// Object is an entry of a listing.
type Object struct {
	Name string
	Size int64
	// Modified is the time of the last write, by the clock of the store.
	Modified time.Time
	// Archived: the object is in an archive class and not thawed, so reads and copies fail with ErrArchived.
	Archived bool
}

// Bucket is an object store. Safe for concurrent use. Errors name the store and the object.
type Bucket interface {
	// Create makes the top directory of a directory store. The other calls never do. It has no effect on others.
	Create(ctx context.Context) error
	// ReadAt fills p with the bytes of an object from off and returns their number. It is less than len(p)
	// only at the end of the object. The error is ErrNotFound if there is no such object.
	ReadAt(ctx context.Context, name string, p []byte, off int64) (int, error)
	// Put writes a whole object and replaces an existing one. The caller may change data after a success.
	// After an error it must not, because the bucket may still read data.
	Put(ctx context.Context, name string, data []byte) error
	// PutIfAbsent is Put for a new object. It returns ErrExists if the name is taken.
	PutIfAbsent(ctx context.Context, name string, data []byte) error
	// Copy writes the object from once more under the name to, as a whole, and replaces an existing one. The error
	// is ErrNotFound if there is no object from. A server copies the bytes itself if it can. In a directory,
	// the copy may have the date of its source.
	Copy(ctx context.Context, from, to string) error
	// List calls fn for every object below dir, at any depth and in any order, page by page. dir is "" or
	// ends in a slash. List returns the first error of fn.
	List(ctx context.Context, dir string, fn func(Object) error) error
	// Dirs returns the names of the directories in dir, without slash, sorted.
	Dirs(ctx context.Context, dir string) ([]string, error)
	// Delete removes an object. It is no error if there is none.
	Delete(ctx context.Context, name string) error
	// String returns the URL, without secrets.
	String() string
}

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
func Open(rawURL string, opt Options) (Bucket, error) {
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
	if len(prefix) > MaxPrefixBytes {
		return "", fmt.Errorf("a prefix of %d bytes: there is room for %d", len(prefix), MaxPrefixBytes)
	}
	if err := CheckName(prefix); err != nil {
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

// CheckName returns an error for names that could leave the prefix, or that some stores do not accept.
func CheckName(name string) error {
	if len(name) == 0 || len(name) > maxNameBytes {
		return fmt.Errorf("object name of %d bytes", len(name))
	}
	for _, e := range strings.Split(name, "/") {
		if e == "" || e[0] == '.' || len(e) > 250 {
			return fmt.Errorf("object name %q: element %q", name, e)
		}
		for i := range len(e) {
			if c := e[i]; c <= ' ' || c > '~' || c == '\\' || c == '%' {
				return fmt.Errorf("object name %q: byte %#02x", name, c)
			}
		}
	}
	return nil
}

// CheckDir is CheckName for the directories of List and Dirs.
func CheckDir(dir string) error {
	if dir == "" {
		return nil
	}
	name, ok := strings.CutSuffix(dir, "/")
	if !ok {
		return fmt.Errorf("directory %q does not end in a slash", dir)
	}
	return CheckName(name)
}

// opError adds the operation, the store and the object to an error.
func opError(op string, b fmt.Stringer, name string, err error) error {
	if err == nil {
		return nil
	}
	return &Error{Store: b.String(), Op: op, Name: name, Err: err}
}

// CheckPut checks the name and size of an object.
func CheckPut(name string, data []byte) error {
	if len(data) > MaxObjectBytes {
		return fmt.Errorf("%w: %d bytes", ErrTooLarge, len(data))
	}
	return CheckName(name)
}
