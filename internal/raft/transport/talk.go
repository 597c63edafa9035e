package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"chronik/internal/base/task"
)

// This file has the streams that carry calls and their answers. Each peer has two, for short and for long messages. The
// answer to a short call may be long, and then it travels on the other stream.

// The first byte of a frame on these streams.
const (
	kindAnswer = 0
	kindError  = 1 // the answer is the text of an error
	kindCall   = 2
	kindCancel = 3 // the caller does not wait for the answer any more
)

// talkHeader is the size of the kind and the id of the call.
const talkHeader = 1 + 8

// talk is one end of such a stream.
type talk struct {
	conn  net.Conn
	late  *task.Lateness
	write func(net.Buffers) error
	// turn is a lock for write. It is a channel, because a context can end the wait for it.
	turn chan struct{}
}

func newTalk(conn net.Conn, late *task.Lateness) *talk {
	return &talk{conn: conn, late: late, write: writerTo(conn), turn: make(chan struct{}, 1)}
}

// send writes one frame. It waits for other frames of the same stream until ctx ends. If the write fails, it ends the
// stream.
func (s *talk) send(ctx context.Context, kind byte, id uint64, parts ...[]byte) error {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	n := talkHeader
	for _, b := range parts {
		n += len(b)
	}
	head := binary.BigEndian.AppendUint32(make([]byte, 0, frameHeader+talkHeader), uint32(n))
	head = binary.BigEndian.AppendUint64(append(head, kind), id)
	err := s.write(append(net.Buffers{head}, parts...))
	if err != nil {
		_ = s.conn.Close()
	}
	return err
}

// sendSigns sends a sign of life each second until done, unless a frame is being sent.
func (s *talk) sendSigns(done <-chan struct{}) {
	tick := time.NewTicker(keepaliveTime)
	defer tick.Stop()
	for {
		select {
		case <-done:
			return
		case <-tick.C:
		}
		select {
		case s.turn <- struct{}{}:
			err := s.write(net.Buffers{life})
			<-s.turn
			if err != nil {
				_ = s.conn.Close()
				return
			}
		default:
		}
	}
}

// listen calls handle for each frame until the stream ends. handle reads the n bytes after the header.
func (s *talk) listen(handle func(kind byte, id uint64, r *frameReader, n int) error) error {
	done := make(chan struct{})
	defer close(done)
	go s.sendSigns(done)
	for r := newFrameReader(readTimeoutConn{s.conn, s.late}); ; {
		n, err := r.length()
		if err != nil {
			return err
		}
		if n < talkHeader {
			return fmt.Errorf("%w: frame of %d bytes", errMessage, n)
		}
		if err := r.fill(talkHeader); err != nil {
			return err
		}
		head := r.buf[r.at:]
		r.at += talkHeader
		if err := handle(head[0], binary.BigEndian.Uint64(head[1:]), r, n-talkHeader); err != nil {
			return err
		}
	}
}

// readTimeoutConn is a connection from which a read fails if the other end is silent for too long.
type readTimeoutConn struct {
	net.Conn
	late *task.Lateness
}

// Read implements io.Reader.
func (c readTimeoutConn) Read(b []byte) (int, error) {
	_ = c.SetReadDeadline(time.Now().Add(quiet)) // if it fails, the read fails too
	n, err := c.Conn.Read(b)
	if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
		return n, err
	}
	// If this process stood still, the deadline has passed although bytes are waiting.
	_ = c.SetReadDeadline(time.Now().Add(c.late.Grace()))
	return c.Conn.Read(b)
}
