// Package bucket has the interface of an object store, and a counter of its requests. Package stores has the real
// stores, so that other packages need not link their libraries. Package buckettest has one in memory, and an S3 server.
//
// The name of an object has elements separated by slashes. An object has at most MaxObjectBytes and is
// written as a whole or not at all.
package bucket

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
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

// Error is the error of a call to a store.
type Error struct {
	Store, Op, Name string
	Err             error
}

// Error implements error.
func (e *Error) Error() string {
	return fmt.Sprintf("object store %s: %s %s: %v", e.Store, e.Op, e.Name, e.Err)
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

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
	// ends in a slash, or is a result of From. List returns the first error of fn.
	List(ctx context.Context, dir string, fn func(Object) error) error
	// Dirs returns the names of the directories in dir, without slash, sorted.
	Dirs(ctx context.Context, dir string) ([]string, error)
	// Delete removes an object. It is no error if there is none.
	Delete(ctx context.Context, name string) error
	// String returns the URL, without secrets.
	String() string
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

// startMark divides a directory from the name at which its listing begins. No name contains it.
const startMark = " "

// From returns the argument of List for the objects in dir whose names, without dir, sort after a text. A store may
// also list the others. With versioning, S3 keeps a marker for each deleted name, and a listing passes them all.
func From(dir, after string) string { return dir + startMark + after }

// SplitFrom is the inverse of From. after is "" for a plain directory.
func SplitFrom(from string) (dir, after string) {
	dir, after, _ = strings.Cut(from, startMark)
	return dir, after
}

// CheckPut checks the name and size of an object.
func CheckPut(name string, data []byte) error {
	if len(data) > MaxObjectBytes {
		return fmt.Errorf("%w: %d bytes", ErrTooLarge, len(data))
	}
	return CheckName(name)
}

// ThawAdvice is the remedy for objects in an archive class.
const ThawAdvice = "remove the bucket's lifecycle rule that archives objects, and bring them back to a class that " +
	"can be read at once"

// Prune removes dir and the directories below it, as far as they are empty. Nobody may write below dir meanwhile. It
// has no effect on a store without directories.
func Prune(ctx context.Context, b Bucket, dir string) error {
	if d, ok := b.(interface {
		Prune(context.Context, string) error
	}); ok {
		return d.Prune(ctx, dir)
	}
	return nil
}
