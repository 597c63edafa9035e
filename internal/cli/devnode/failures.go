package devnode

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
)

const (
	// FailuresName is the name of the directory of Failures in that of a cluster.
	FailuresName = "fail-next"
	// MaxFailures is the most errors that wait for the requests of one API.
	MaxFailures = 1000

	// failureName has the position and the code. The order of the names is that of the positions.
	failureName = "%09d_%d"
)

// Failures are the errors that wait for requests to a cluster. They have a directory for each API, with an empty file
// for each error. The node that removes a file answers one request with its error. Only one removal can succeed, so the
// count holds for the whole cluster, whichever nodes are dead, frozen or started later.
type Failures struct{ dir string }

// FailuresOf returns the Failures of the cluster in a directory.
func FailuresOf(cluster string) Failures { return Failures{filepath.Join(cluster, FailuresName)} }

// Span names consecutive positions among the errors of an API. The lowest position fires first.
type Span struct {
	API          string
	First, Count int
}

// Add fills a new span with an error, and returns how many wait at most for its API. The caller has the lock of the
// cluster.
func (f Failures) Add(s Span, code *kerr.Error) (waiting int, err error) {
	dir := filepath.Join(f.dir, s.API)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return 0, err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return 0, err
	}
	if len(files)+s.Count > MaxFailures {
		return 0, api.Errorf(api.ErrRefused, "%d errors wait for %s requests already, and the limit is %d", len(files),
			s.API, MaxFailures)
	}

	for i := range s.Count {
		name := fmt.Sprintf(failureName, s.First+i, code.Code)
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			_, left := f.Withdraw(s)
			return 0, errors.Join(err, left)
		}
	}
	return len(files) + s.Count, nil
}

// Waiting returns how many errors of a span have not fired.
func (f Failures) Waiting(s Span) (int, error) {
	paths, err := f.paths(s)
	return len(paths), err
}

// Withdraw takes the errors of a span back, and returns how many had not fired.
func (f Failures) Withdraw(s Span) (count int, err error) {
	paths, err := f.paths(s)
	for _, path := range paths {
		switch err := os.Remove(path); {
		case err == nil:
			count++
		case !errors.Is(err, os.ErrNotExist): // otherwise it has just fired
			return count, err
		}
	}
	return count, err
}

func (f Failures) paths(s Span) (paths []string, err error) {
	dir := filepath.Join(f.dir, s.API)
	files, err := os.ReadDir(dir)
	for _, file := range files {
		if at, code := parseFailure(file.Name()); code != nil && at >= s.First && at < s.First+s.Count {
			paths = append(paths, filepath.Join(dir, file.Name()))
		}
	}
	return paths, err
}

// Clear withdraws all errors. The caller has the lock of the cluster.
func (f Failures) Clear() error { return os.RemoveAll(f.dir) }

// take is a kafka.InjectFunc.
func (f Failures) take(apiName string) *kerr.Error {
	dir := filepath.Join(f.dir, apiName)
	files, _ := os.ReadDir(dir) // it exists only after an Add
	for _, file := range files {
		if _, code := parseFailure(file.Name()); code != nil && os.Remove(filepath.Join(dir, file.Name())) == nil {
			return code
		}
	}
	return nil
}

// parseFailure returns no code for a file of another program.
func parseFailure(name string) (position int, _ *kerr.Error) {
	var code int16
	if _, err := fmt.Sscanf(name, failureName, &position, &code); err != nil {
		return 0, nil
	}
	return position, kerr.TypedErrorForCode(code)
}
