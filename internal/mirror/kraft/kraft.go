// Package kraft reads the SCRAM credentials in the metadata of Apache Kafka 3.5 and later. It only reads files.
//
//	DIR/bootstrap.checkpoint                            the records that 'kafka-storage format' has made
//	DIR/__cluster_metadata-0/OFFSET-EPOCH.checkpoint    a snapshot: the metadata before OFFSET
//	DIR/__cluster_metadata-0/OFFSET.log                 a segment: the changes from OFFSET on
//
// All these files are sequences of record batches. The metadata is the newest snapshot and the log after it. A young
// cluster has only the log. The first active controller writes its own bootstrap records into the log. So they count
// only while the log has no metadata: otherwise a deleted user would return. Newer releases of Kafka keep them in a
// snapshot with the offset 0.
//
// A part that is missing or corrupt may have a new password or a deletion. So it is an error, and Read then returns no
// users. The files do not say which records are committed, and Read takes them all.
package kraft

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/security/sasl"
	"chronik/internal/storage/record"
)

const (
	logDir        = "__cluster_metadata-0"
	bootstrapFile = "bootstrap.checkpoint"
	// The types of the control records at the ends of a snapshot.
	snapshotHeader, snapshotFooter = 3, 4
)

var logFile = regexp.MustCompile(`^(\d{20})(\.log|-\d{10}\.checkpoint)$`)

// Credentials is the result of Read.
type Credentials struct {
	// Users has the verifiers by user and mechanism.
	Users map[string]map[string]sasl.Verifier
	// Files are the files that were read.
	Files []string
	// AsOf is the time of their newest record.
	AsOf time.Time
	// HasLog is false if no segment was read. Kafka may then have newer credentials.
	HasLog bool
}

// Read reads a snapshot, the directory __cluster_metadata-0, or the directory above that.
func Read(path string) (*Credentials, error) {
	st, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	m := newMetadata()
	if st.IsDir() {
		err = m.readDir(path)
	} else {
		err = m.readFile(path, m.decodeSnapshot)
	}
	if err != nil {
		return nil, hint.With(err, "want a complete copy of the directory "+logDir+" of a KRaft controller; it is in "+
			"metadata.log.dir, or in the first of log.dirs")
	}
	return &m.Credentials, nil
}

// file is a snapshot or a segment, with the offset in its name.
type file struct {
	path   string
	offset int64
}

// filesIn returns the newest snapshot, if there is one, and the segments in their order.
func filesIn(dir string) (snapshot file, segments []file, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return file{}, nil, err
	}
	for _, e := range entries {
		parts := logFile.FindStringSubmatch(e.Name())
		if parts == nil {
			continue
		}
		f := file{path: filepath.Join(dir, e.Name())}
		f.offset, err = strconv.ParseInt(parts[1], 10, 64)
		switch {
		case err != nil:
			return file{}, nil, fmt.Errorf("%s: %w", f.path, err)
		case parts[2] == ".log":
			segments = append(segments, f)
		default:
			snapshot = f
		}
	}
	return snapshot, segments, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, os.ErrNotExist) // the read reports other errors
}

func (m *metadata) readDir(dir string) error {
	bootstrap := filepath.Join(dir, bootstrapFile)
	if below := filepath.Join(dir, logDir); exists(below) {
		dir = below
	} else if !exists(bootstrap) {
		bootstrap = filepath.Join(dir, "..", bootstrapFile)
	}
	snapshot, segments, err := filesIn(dir)
	if err != nil {
		return err
	}
	if snapshot.offset > 0 {
		if err := m.readFile(snapshot.path, m.decodeSnapshot); err != nil {
			return err
		}
	}
	if err := m.readLog(segments, snapshot.offset); err != nil || m.records > 0 {
		return err
	}
	for _, path := range []string{snapshot.path, bootstrap} {
		ofThisDir := snapshot.path != "" || len(segments) > 0 || filepath.Dir(path) == filepath.Clean(dir)
		if m.records == 0 && ofThisDir && exists(path) {
			m.HasLog = false
			if err := m.readFile(path, m.decodeSnapshot); err != nil {
				return err
			}
		}
	}
	if m.records == 0 {
		return fmt.Errorf("%s has no metadata of Kafka", dir)
	}
	return nil
}

// readLog applies the records from the offset next on.
func (m *metadata) readLog(segments []file, next int64) error {
	for i, s := range segments {
		if i+1 < len(segments) && segments[i+1].offset <= next {
			continue
		}
		if s.offset > next {
			return fmt.Errorf("the records from offset %d to %s are missing", next, s.path)
		}
		at := s.offset
		err := m.readFile(s.path, func(in io.Reader) error {
			return decodeBatches(in, func(b record.Batch) error {
				if b.BaseOffset() != at {
					return fmt.Errorf("the batch has offset %d instead of %d", b.BaseOffset(), at)
				}
				at = b.NextOffset()
				return m.applyBatch(b, next)
			})
		})
		if err != nil {
			return err
		}
		next, m.HasLog = max(next, at), true
	}
	return nil
}

func (m *metadata) readFile(path string, read func(io.Reader) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // only read
	if err := read(bufio.NewReader(f)); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	m.Files = append(m.Files, path)
	return nil
}

var errNoSnapshot = errors.New("it is no snapshot of Kafka's metadata")

func (m *metadata) decodeSnapshot(in io.Reader) error {
	begun, ended := false, false
	err := decodeBatches(in, func(b record.Batch) error {
		if !begun && !hasControl(b, snapshotHeader) {
			return errors.New("the header is missing")
		}
		begun, ended = true, hasControl(b, snapshotFooter)
		return m.applyBatch(b, math.MinInt64) // no checksum covers the offsets, and here they mean nothing
	})
	switch {
	case !begun && err == nil:
		return fmt.Errorf("%w: it is empty", errNoSnapshot)
	case !begun:
		return fmt.Errorf("%w: %w", errNoSnapshot, err)
	case err == nil && !ended:
		return errors.New("the snapshot is truncated: its footer is missing")
	}
	return err
}

// hasControl reports whether a batch has a control record of a type. Its key is a version and the type.
func hasControl(b record.Batch, kind uint16) (found bool) {
	return b.IsControl() && b.ForEachPlain(func(r record.Record) error {
		found = found || (len(r.Key) == 4 && binary.BigEndian.Uint16(r.Key[2:]) == kind)
		return nil
	}) == nil && found
}

// decodeBatches calls fn for each batch. Its buffer grows with the bytes that it reads, and not with their numbers.
func decodeBatches(in io.Reader, fn func(record.Batch) error) error {
	var buf bytes.Buffer
	for at := 0; ; at += buf.Len() {
		buf.Reset()
		b, err := nextBatch(in, &buf)
		switch {
		case err == nil:
			err = fn(b)
		case errors.Is(err, io.EOF) && buf.Len() == 0:
			return nil
		case errors.Is(err, io.EOF):
			err = errors.New("the file is truncated inside a batch")
		}
		if err != nil {
			return fmt.Errorf("at byte %d: %w", at, err)
		}
	}
}

func nextBatch(in io.Reader, buf *bytes.Buffer) (record.Batch, error) {
	if _, err := io.CopyN(buf, in, record.HeaderSize); err != nil {
		return record.Batch{}, err
	}
	b, err := record.Header(buf.Bytes())
	if err != nil {
		return b, err
	}
	if _, err := io.CopyN(buf, in, int64(b.Size()-record.HeaderSize)); err != nil {
		return b, err
	}
	b, _, err = record.ParseBatch(buf.Bytes())
	return b, err
}
