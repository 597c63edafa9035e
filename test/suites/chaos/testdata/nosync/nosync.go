// An overlay adds this file to cmd/chronik. The program then omits each sync whose call stack has a function that
// matches the regular expression in OMIT_SYNCS.
package main

import (
	"os"
	"regexp"
	"runtime"

	"chronik/internal/base/vfs"
)

var omitted *regexp.Regexp

func init() {
	if pattern := os.Getenv("OMIT_SYNCS"); pattern != "" {
		omitted = regexp.MustCompile(pattern)
		vfs.Default = omittingFS{vfs.Default}
	}
}

type omittingFS struct{ vfs.FS }

func (o omittingFS) Create(name string) (vfs.File, error)  { return omitting(o.FS.Create(name)) }
func (o omittingFS) OpenDir(name string) (vfs.File, error) { return omitting(o.FS.OpenDir(name)) }

func (o omittingFS) OpenReadWrite(name string) (vfs.File, error) {
	return omitting(o.FS.OpenReadWrite(name))
}

func omitting(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return omittingFile{f}, nil
}

type omittingFile struct{ vfs.File }

func (f omittingFile) Sync() error     { return unlessOmitted(f.File.Sync) }
func (f omittingFile) SyncData() error { return unlessOmitted(f.File.SyncData) }

func unlessOmitted(do func() error) error {
	var callers [32]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers[:])])
	for {
		frame, more := frames.Next()
		if omitted.MatchString(frame.Function) {
			return nil
		}
		if !more {
			return do()
		}
	}
}
