package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"

	"chronik/internal/base/ident"
)

const (
	// MaxFrame bounds one frame, and a call's request and response.
	MaxFrame = 64 << 20

	frameHeader = 4
	// packBytes is the size up to which a message is filled with frames. A larger frame is sent alone.
	packBytes = 1 << 20
	// copyBelow: a shorter buffer is copied beside its neighbours. To send it by reference costs an allocation and a
	// vector element, which is more than the copy.
	copyBelow = 1 << 10
	// arenaBytes is the size of the pooled buffers for these copies.
	arenaBytes = 32 << 10
)

// errMessage: a peer sent bytes that are no sequence of frames.
var errMessage = errors.New("malformed message")

// arenas is the pool of the memory for these copies.
var arenas = sync.Pool{New: func() any { return new(arena) }}

type arena [arenaBytes]byte

// message is a sequence of frames, each behind its length. It is written at once.
type message struct {
	bufs net.Buffers
	// arenas has the copied pieces. free gives them back.
	arenas []*arena
	// start and used are positions in the last arena. The bytes between them are not yet in bufs.
	start, used int
	size        int // bytes of all frames with their headers
	frames      int
}

// frame adds one frame of n bytes made of bufs, which must not change any more.
func (m *message) frame(n int, bufs [][]byte) {
	var head [frameHeader]byte
	binary.BigEndian.PutUint32(head[:], uint32(n))
	m.copy(head[:])
	for _, b := range bufs {
		switch {
		case len(b) >= copyBelow:
			m.flush()
			m.bufs = append(m.bufs, b)
		case len(b) > 0:
			m.copy(b)
		}
	}
	m.size += frameHeader + n
	m.frames++
}

// sign adds a sign of life.
func (m *message) sign() {
	m.copy(life)
	m.size += len(life)
}

func (m *message) copy(b []byte) {
	if len(m.arenas) == 0 || m.used+len(b) > arenaBytes {
		m.flush()
		m.arenas = append(m.arenas, arenas.Get().(*arena))
		m.start = 0
		m.used = 0
	}
	m.used += copy(m.arenas[len(m.arenas)-1][m.used:], b)
}

// flush adds the copied bytes to bufs.
func (m *message) flush() {
	if m.used > m.start {
		m.bufs = append(m.bufs, m.arenas[len(m.arenas)-1][m.start:m.used])
		m.start = m.used
	}
}

// free gives back the memory of the copied pieces. The message is not used any more.
func (m *message) free() {
	for _, a := range m.arenas {
		arenas.Put(a)
	}
}

// preamble is the first message of a stream, in each direction.
type preamble struct {
	version uint8
	class   Class
	from    ident.NodeID
	to      ident.NodeID // the node that the dialer wants to reach
	hello   []byte       // from the Handler, opaque
}

const (
	protocolVersion = 1
	preambleMagic   = "CHRN"
	preambleBytes   = len(preambleMagic) + 1 + 1 + 4 + 4
	// MaxHello bounds the result of Handler.Hello.
	MaxHello = 1 << 20
)

func (p preamble) encode() []byte {
	b := make([]byte, 0, preambleBytes+len(p.hello))
	b = append(b, preambleMagic...)
	b = append(b, p.version, byte(p.class))
	b = binary.BigEndian.AppendUint32(b, uint32(p.from))
	b = binary.BigEndian.AppendUint32(b, uint32(p.to))
	return append(b, p.hello...)
}

// decodePreamble decodes a preamble. If the protocol version differs, it decodes only the version.
func decodePreamble(b []byte) (preamble, error) {
	if len(b) < preambleBytes || !strings.HasPrefix(string(b[:len(preambleMagic)]), preambleMagic) {
		return preamble{}, fmt.Errorf("%w: not a chronik preamble", errMessage)
	}
	if len(b) > preambleBytes+MaxHello {
		return preamble{}, fmt.Errorf("%w: hello of %d bytes, limit %d", errMessage, len(b)-preambleBytes, MaxHello)
	}
	p := preamble{version: b[4], class: Class(b[5])}
	if p.version != protocolVersion {
		return p, fmt.Errorf("node-to-node protocol version %d, this binary speaks %d: upgrade the older one",
			p.version, protocolVersion)
	}
	p.from = ident.NodeID(binary.BigEndian.Uint32(b[6:]))
	p.to = ident.NodeID(binary.BigEndian.Uint32(b[10:]))
	p.hello = b[preambleBytes:]
	if p.class >= classes {
		return p, fmt.Errorf("%w: stream class %d", errMessage, p.class)
	}
	return p, nil
}
