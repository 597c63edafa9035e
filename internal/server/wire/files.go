package wire

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/bytepool"
	"chronik/internal/base/vfs"
)

// Extent has records of a Fetch response that are sent from their file. A *segment.Extent is one.
type Extent interface {
	Len() int
	Records() int64
	// File returns the file and the position of the first byte. It is called again before each part is sent.
	File() (f vfs.File, pos int64, err error)
	Release()
}

// attachment is an Extent and its place in the response.
type attachment struct {
	to *kmsg.FetchResponseTopicPartition
	Extent
}

// errExtent means that a response cannot be completed. The client connects again, and its next read meets the cause.
var errExtent = errors.New("the records of a response cannot be read")

// TakesFiles reports whether Attach may be called. A request without a socket needs its records in the response.
func (r *Request) TakesFiles() bool { return r.p != nil }

// Attach makes e the records of a partition of the response. Call it before the reply, in the order of the partitions.
// The connection releases e.
func (r *Request) Attach(to *kmsg.FetchResponseTopicPartition, e Extent) {
	r.p.files = append(r.p.files, attachment{to, e})
	r.p.bytes += int64(e.Len())
}

// Borrow notes that records of the response lie in memory that the handler has borrowed. The connection calls release
// as it releases an Extent. Like Attach, it needs TakesFiles.
func (r *Request) Borrow(release func()) { r.p.loans = append(r.p.loans, release) }

// Amount is a number of records, and their size.
type Amount struct {
	Bytes   int
	Records int64
}

// Add adds n to a.
func (a *Amount) Add(n Amount) {
	a.Bytes += n.Bytes
	a.Records += n.Records
}

// Attachments goes through the extents of a response.
type Attachments struct{ left []attachment }

// Attachments returns what Attach has got. It is valid until the reply.
func (r *Request) Attachments() Attachments {
	if r.p == nil {
		return Attachments{}
	}
	return Attachments{r.p.files}
}

// Next returns the attached records of a partition. Call it for each partition of the response in turn.
func (a *Attachments) Next(p *kmsg.FetchResponseTopicPartition) Amount {
	if len(a.left) == 0 || a.left[0].to != p {
		return Amount{}
	}
	e := a.left[0]
	a.left = a.left[1:]
	return Amount{e.Len(), e.Records()}
}

// releaseFiles releases the extents and the loans of a response that is written, or will never be.
func (p *pending) releaseFiles() {
	for _, a := range p.files {
		a.Release()
	}
	for _, release := range p.loans {
		release()
	}
	p.files, p.loans = nil, nil
}

// readExtent fills b with the bytes of e from at on.
func readExtent(e Extent, b []byte, at int) error {
	f, pos, err := e.File()
	if err == nil {
		err = vfs.ReadFullAt(f, b, pos+int64(at))
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errExtent, err)
	}
	return nil
}

// sendExtent writes e to a connection without TLS.
func (c *Conn) sendExtent(p *progress, e Extent) error {
	for at := 0; at < e.Len(); {
		n, err := p.turn(func() (int, error) { return c.sendPart(e, at) })
		if err != nil {
			return err
		}
		at += n
	}
	return nil
}

// sendPart writes bytes of e from at on. It copies them only if the connection or the file system needs that.
func (c *Conn) sendPart(e Extent, at int) (int, error) {
	if tcp, ok := tcpOf(c.nc); ok {
		f, pos, err := e.File()
		if err != nil {
			return 0, fmt.Errorf("%w: %w", errExtent, err)
		}
		if n, err := vfs.SendFile(tcp, f, pos+int64(at), e.Len()-at); !errors.Is(err, errors.ErrUnsupported) {
			return n, err
		}
	}

	size, room := c.copyBytes(min(e.Len()-at, writeMost))
	defer c.endCopy(room)
	b := bytepool.Get(size)
	if err := readExtent(e, b, at); err != nil {
		return 0, err
	}
	n, err := c.nc.Write(b)
	if err == nil {
		bytepool.Put(b)
	}
	return n, err
}
