package segment

import (
	"errors"
	"fmt"
)

// Clients read a missing segment from other replicas, in the way in which they read a remote one. Nothing is written,
// so that also works on a full disk. Checks of the replica's own bytes never do it.

// withAnyCopy is withIndex, but reads a missing segment through Options.Peers. Until its bytes have arrived intact, the
// error is ErrMissing.
func (l *Log) withAnyCopy(s *segment, wait bool, fn func(source, *published, index) error) error {
	if !s.isMissing() || s.dropped.Load() || l.peers == nil {
		return l.withIndex(s, wait, fn)
	}

	err := withStoreIndex(l.peers, s, wait, fn)
	if errors.Is(err, ErrFetching) || errors.Is(err, ErrStore) {
		return s.missingError()
	}
	return err
}

func (s *segment) missingError() error {
	return fmt.Errorf("%w: offsets %d to %d", ErrMissing, s.base, s.pub.Load().next-1)
}

// EncodeIndex returns the index of a segment file for DecodeIndex, or nil if the log has no such file.
func (l *Log) EncodeIndex(name string) (encoded []byte, err error) {
	s := l.fileNamed(name)
	if s == nil {
		return nil, nil
	}

	err = l.withIndex(s, false, func(_ source, p *published, x index) error {
		coarse := published{size: p.size, next: p.next, index: index{aborted: x.aborted}}
		from := int64(0)
		for _, e := range x.entries {
			if e.pos >= from {
				coarse.index.entries, from = append(coarse.index.entries, e), e.pos+remoteIndexInterval
			}
		}
		encoded = encodeIndex(s.base, &coarse)
		return nil
	})
	return encoded, err
}

// fileNamed returns the segment that has a file of this name, or nil.
func (l *Log) fileNamed(name string) *segment {
	i, _ := ParseName(name)
	list := *l.list.Load()
	if s := list[find(list, i.BaseOffset)]; s.name == name && s.hasFile() {
		return s.segment
	}
	return nil
}
