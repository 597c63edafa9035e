package transport

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/task"
)

// This file has the streams: how they begin at both ends, and those that carry one-way frames. Frames are written
// without a copy, and large ones are read without a copy. The layout is in doc.go.

const (
	// streamPreface is the first message of a stream's dialer.
	streamPreface = "CHRONIK plain stream 1\r\n"

	// The first byte of the answer to a preamble, after the length.
	helloAccepted = 0
	helloRefused  = 1

	// keepaliveTime is the time between two signs of life, and quiet the longest time without a byte from the other
	// end before a stream is closed.
	keepaliveTime = time.Second
	quiet         = 3 * time.Second
	// signOfLife is sent in the place of a frame's length. No frame follows.
	signOfLife = 1<<32 - 1

	// sealBuffer is the size of the buffer in which a message is collected for TLS. It is a multiple of the largest
	// record.
	sealBuffer = 128 << 10
)

var life = binary.BigEndian.AppendUint32(nil, signOfLife)

// greet sends the Hello on a new connection and checks the answer.
func (l *link) greet(conn net.Conn) (PeerInfo, error) {
	reply, err := exchangeHellos(conn, l.hello())
	if err != nil {
		return PeerInfo{}, err
	}
	return l.checkReply(reply)
}

// exchangeHellos sends the preface and a preamble, and returns the peer's. The error may be a Refusal.
func exchangeHellos(conn net.Conn, hello []byte) ([]byte, error) {
	b := binary.BigEndian.AppendUint32([]byte(streamPreface), uint32(len(hello)))
	if _, err := conn.Write(append(b, hello...)); err != nil {
		return nil, noAnswer(err)
	}
	b, err := readPart(conn, 1+preambleBytes+MaxHello)
	switch {
	case err != nil:
		return nil, noAnswer(err)
	case len(b) == 0 || b[0] > helloRefused:
		return nil, fmt.Errorf("%w: response of %d bytes", errMessage, len(b))
	case b[0] == helloRefused:
		var code [1]byte // stays 0 if the peer only closes the connection
		_, _ = io.ReadFull(conn, code[:])
		return nil, Refusal{Code: code[0], Text: string(b[1:])}
	}
	return b[1:], nil
}

// readPart reads a length of at most limit, and then as many bytes.
func readPart(r io.Reader, limit int) ([]byte, error) {
	var head [frameHeader]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(head[:])
	if int64(n) > int64(limit) {
		return nil, fmt.Errorf("%w: %d bytes, limit %d", errMessage, n, limit)
	}
	b := make([]byte, n)
	_, err := io.ReadFull(r, b)
	return b, err
}

// sendFrames sends the frames of the link's class until the connection ends.
func (l *link) sendFrames(conn net.Conn, end func()) {
	box := l.p.boxes[l.class]
	token := box.attach()
	var sender sync.WaitGroup
	sender.Go(func() {
		l.drain(box, token, writerTo(conn))
		end()
	})
	defer func() {
		box.detach(token)
		sender.Wait()
	}()
	// The peer sends a byte each second. The answer is a sign of life, unless frames are being sent.
	var b [16]byte
	src := readTimeoutConn{conn, l.p.t.opt.Lateness}
	for {
		if _, err := src.Read(b[:]); err != nil {
			end()
			return
		}
		box.sign()
	}
}

// drain writes the frames in the box until the token has ended or a write fails.
func (l *link) drain(box *outbox, token uint64, write func(net.Buffers) error) {
	st := &l.p.stats
	for {
		m := box.pop(token)
		if m == nil {
			return
		}
		err := write(m.bufs)
		m.free()
		if err != nil {
			return
		}
		st.messagesSent.Add(1)
		st.framesSent.Add(uint64(m.frames))
		st.bytesSent.Add(uint64(m.size))
	}
}

// writerTo returns a function that writes to conn. Without TLS, it copies nothing. With TLS, it collects the pieces
// first, because each write costs a record.
func writerTo(conn net.Conn) func(net.Buffers) error {
	if wrapped, ok := conn.(interface{ WriteBuffers(net.Buffers) error }); ok { // in a node of 'chronik dev'
		return wrapped.WriteBuffers
	}
	if _, ok := conn.(*secured); !ok {
		return func(bufs net.Buffers) error {
			_, err := bufs.WriteTo(conn)
			return err
		}
	}
	out := bufio.NewWriterSize(conn, sealBuffer)
	return func(bufs net.Buffers) error {
		for _, b := range bufs {
			if _, err := out.Write(b); err != nil {
				return err
			}
		}
		return out.Flush()
	}
}

// serveStream serves one stream from a peer, from its Hello to its end. Until the Hello is accepted, the timer of c can
// close it.
func (t *Transport) serveStream(c *conn) {
	b, err := readPart(c, preambleBytes+MaxHello)
	if err != nil {
		t.logForeign(c.RemoteAddr(), err)
		return
	}
	a, err := t.admit(c, b)
	if err != nil {
		// Only a refusal is answered. A node that is closing does not refuse.
		if refused := (Refusal{}); errors.As(err, &refused) {
			// The code comes after the answer.
			if answerHello(c, helloRefused, []byte(refused.Text)) == nil && refused.Code != 0 {
				_, _ = c.Write([]byte{refused.Code}) // the peer may be gone
			}
		}
		return
	}
	defer a.leave()
	if a.class >= calls {
		a.in.talk = newTalk(c.Conn, t.opt.Lateness)
	}
	if err := answerHello(c, helloAccepted, a.reply); err != nil {
		return
	}
	a.p.setLive(a.class, a.in)
	if a.class >= calls {
		t.answerCalls(a)
		return
	}
	t.receiveFrames(c, a)
}

func answerHello(w io.Writer, kind byte, rest []byte) error {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, frameHeader+1+len(rest)), uint32(1+len(rest)))
	_, err := w.Write(append(append(b, kind), rest...))
	return err
}

// receiveFrames delivers one-way frames until the connection ends.
func (t *Transport) receiveFrames(c *conn, a *admission) {
	src := &watched{conn: c, began: time.Now()}
	done := make(chan struct{})
	var life sync.WaitGroup
	life.Go(func() { src.sendSigns(done, t.opt.Lateness) })
	defer life.Wait()
	defer c.close()
	defer close(done)
	t.deliver(src, a)
}

// deliver passes the frames from src to the Handler until the stream ends.
func (t *Transport) deliver(src io.Reader, a *admission) {
	st := &a.p.stats
	for r := newFrameReader(src); ; {
		frame, err := r.next()
		if err != nil {
			t.logMalformed(a, err)
			return
		}
		st.bytesReceived.Add(uint64(frameHeader + len(frame)))
		t.opt.Handler.Frame(a.in.info, a.class, frame)
	}
}

// logMalformed logs the error that has ended a stream if the peer has sent malformed frames.
func (t *Transport) logMalformed(a *admission, err error) {
	if errors.Is(err, errMessage) {
		t.log.Error("ended a stream with malformed frames", "peer", a.in.info.Node, "class", a.class.String(), "err",
			err)
	}
}

// watched is a connection that records how long a read has been waiting.
type watched struct {
	conn  net.Conn
	began time.Time
	// since is the start of the current read, in nanoseconds after began, or 0 if no read is running. The time in
	// which the Handler accepts a frame does not count as silence of the other end.
	since atomic.Int64
}

// Read implements io.Reader.
func (w *watched) Read(b []byte) (int, error) {
	w.since.Store(max(1, int64(time.Since(w.began))))
	n, err := w.conn.Read(b)
	w.since.Store(0)
	return n, err
}

// sendSigns sends a sign of life each second until done. It closes the connection if the other end sends none.
func (w *watched) sendSigns(done <-chan struct{}, late *task.Lateness) {
	tick := time.NewTicker(keepaliveTime)
	defer tick.Stop()
	for {
		select {
		case <-done:
			return
		case <-tick.C:
		}
		since := w.since.Load()
		if since != 0 && time.Since(w.began)-time.Duration(since) > quiet+late.Grace() {
			_ = w.conn.Close() // which ends the read
			return
		}
		if _, err := w.conn.Write([]byte{0}); err != nil {
			return // the read returns the reason
		}
	}
}

// noAnswer returns the error of a connection that has ended before the peer answered the Hello, in words for an
// operator.
func noAnswer(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errors.New("no hello in time")
	}
	return fmt.Errorf("no chronik node answers at this port: the node may be stopping or unreachable; or it requires "+
		"TLS (raft.tls); or cluster.peers needs the port of raft.listen, not of kafka.listen or admin.listen (%w)", err)
}
