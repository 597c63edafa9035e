package raftlog

import (
	"errors"
	"fmt"
	"io"

	"chronik/internal/base/crc"
	"chronik/internal/base/vfs"
)

// Dump prints the frames of one log file in readable form, one per line. It marks torn and corrupt
// places, as far as the file alone shows them: a bad frame is corrupt if a later frame records it as
// durable. In that case Dump returns a CorruptError, after printing everything.
func Dump(fs vfs.FS, path string, w io.Writer) error {
	file, err := fs.Open(path)
	if err != nil {
		return fmt.Errorf("raftlog: dump: %w", err)
	}
	f := newLogFile(path, file, fileHeader{})
	return errors.Join(f.dump(w), f.release())
}

func (f *logFile) dump(w io.Writer) error {
	p := printer{w: w}
	if err := f.readHeader(func(uint64) bool { return true }); err != nil {
		if corrupt, ok := errors.AsType[*CorruptError](err); ok {
			p.f("0 CORRUPT %s\n", corrupt.What)
		}
		return errors.Join(err, p.err)
	}
	data, _, err := f.readAll()
	if err != nil {
		return err
	}
	p.f("file %d store %s epoch %016x size %d first-lsn %d previous-lsn %d version %d\n",
		f.number, f.dirID, f.epoch, f.size, f.firstLSN, f.prevLast, f.version)
	res := scan(data, &f.fileHeader, nil)
	durable := max(res.durable, f.prevLast)
	s, sealed := seal{}, false
	if len(data) > sealOffset {
		s, sealed = decodeSeal(data[sealOffset:], &f.fileHeader)
	}
	if sealed {
		durable = max(durable, s.lastLSN)
		p.f("sealed last-lsn %d footer %d bytes at %d\n", s.lastLSN, s.footerLen, s.footerOff)
	}
	err = p.frames(f, &res, durable)
	for _, flawed := range res.flawed {
		p.f("%d BAD BLOCK in this stripe\n", flawed.at)
	}
	if sealed {
		err = errors.Join(err, p.footer(f, data, &s))
	}
	return errors.Join(err, p.err)
}

// printer keeps the first write error.
type printer struct {
	w   io.Writer
	err error
}

func (p *printer) f(format string, args ...any) {
	if p.err == nil {
		_, p.err = fmt.Fprintf(p.w, format, args...)
	}
}

// frames prints frames and bad spots in order.
func (p *printer) frames(f *logFile, res *scanResult, durable uint64) error {
	var corrupt error
	torn := false
	bad := res.bad
	spot := func(b *badSpot, end bool) {
		switch {
		case b.lsn <= durable:
			p.f("%d CORRUPT lsn %d: %s\n", b.off, b.lsn, b.what)
			corrupt = errors.Join(corrupt, f.corrupt(b.off, b.what))
		case torn:
		case end && !b.started:
			p.f("%d end of frames\n", b.off)
		default:
			torn = true
			p.f("%d TORN lsn %d: %s; what follows is dropped\n", b.off, b.lsn, b.what)
		}
	}
	for i := range res.frames {
		fr := &res.frames[i]
		for ; len(bad) > 0 && bad[0].lsn < fr.lsn; bad = bad[1:] {
			spot(&bad[0], false)
		}
		p.frame(fr, torn)
	}
	for i := range bad {
		spot(&bad[i], i == len(bad)-1)
	}
	return corrupt
}

var kindNames = map[uint8]string{
	kindAppend: "append", kindCreate: "create", kindRemove: "remove",
	kindTrim: "trim", kindRelocate: "relocate", kindNode: "node",
}

func (p *printer) frame(fr *frame, dropped bool) {
	p.f("%d %s lsn %d durable %d size %d", fr.off, kindNames[fr.kind], fr.lsn, fr.durable, fr.size)
	if fr.replica != 0 {
		p.f(" group %d replica %d", fr.group, fr.replica)
	}
	if fr.flags&hasHardState != 0 {
		p.f(" term %d vote %d commit %d", fr.hs.Term, fr.hs.Vote, fr.hs.Commit)
	}
	if in := fr.install; in != nil {
		info := "confstate"
		if in.Generation == 1 {
			info = "checkpoint"
		}
		p.f(" install (%d,%d) generation %d %s %d bytes", in.Index, in.Term, in.Generation, info, len(in.Info))
	}
	if c := fr.creation; c != nil {
		p.f(" created-at %d first (%d,%d) info %d bytes", c.CreatedAt, c.First, c.FirstTerm, len(c.Info))
	}
	if fr.flags&hasBase != 0 {
		p.f(" trimmed-to (%d,%d)", fr.base, fr.baseTerm)
	}
	if fr.flags&hasBlob != 0 {
		p.f(" blob %d bytes", len(fr.blob))
	}
	if fr.flags&hasCorruption != 0 {
		p.f(" corruption %q", fr.corruption)
	}
	if fr.n > 0 {
		p.f(" entries %d-%d terms", fr.first, uint64(fr.first)+uint64(fr.n)-1)
		for _, s := range fr.spans {
			p.f(" %dx%d", s.n, s.term)
		}
	}
	for _, r := range fr.refs {
		p.f(" blocks of entry %d: %d bytes at %d of %q", r.Index, r.Size, r.At, r.File)
	}
	if dropped {
		p.f(" DROPPED")
	}
	p.f("\n")
}

func (p *printer) footer(f *logFile, data []byte, s *seal) error {
	if s.footerOff+s.footerLen > int64(len(data)) {
		p.f("%d CORRUPT footer cut short\n", s.footerOff)
		return f.corrupt(s.footerOff, "footer cut short")
	}
	b := data[s.footerOff : s.footerOff+s.footerLen]
	n := 0
	_, err := decodeFooter(b, f.firstLSN, s.footerOff, func(*footFrame) error { n++; return nil })
	if err == nil && crc.Sum(b) != s.footerCRC {
		err = fmt.Errorf("%w: footer checksum", errFormat)
	}
	if err != nil {
		p.f("%d CORRUPT %v\n", s.footerOff, err)
		return f.corrupt(s.footerOff, err.Error())
	}
	p.f("%d footer of %d frames\n", s.footerOff, n)
	return nil
}
