package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"chronik/internal/base/fairshare"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

// minBytesPerSecond is the rate below which a reader loses its pin.
const minBytesPerSecond = 1 << 10

// ServerOptions configures a Server. Zero fields take the defaults named here.
type ServerOptions struct {
	FS vfs.FS
	// MaxConcurrent is how many pins are read at the same time (2). A small snapshot counts an eighth.
	// Requests of other pins get the answer "wait".
	MaxConcurrent int
	// MaxBytesPerSecond limits the rate at which this node sends; 0 is no limit.
	MaxBytesPerSecond int64
	// Work makes transfers give way to clients. It may be nil.
	Work *fairshare.Work
	// Throttle limits the rate of some groups further. It may be nil.
	Throttle fetch.Throttle
	// PinExpiry ends a pin without progress (2 min).
	PinExpiry time.Duration
	// MaxPins (1024) and MaxPinnedFiles (262144) are limits. A pin has one open file, and about 100 bytes for each file.
	MaxPins        int
	MaxPinnedFiles int
	Logger         *slog.Logger
}

const (
	// longPoll is how long a request waits for a slot before the answer is "wait".
	longPoll = 2 * time.Second
	// slotIdle is the time without a request after which a pin loses its slot to waiting pins.
	slotIdle = 15 * time.Second
	// maxInflight limits the replies in memory for one pin.
	maxInflight = 8
	// leastReply is the shortest reply under a rate limit.
	leastReply = 4 << 10
	// burstPart is the part of a second whose bytes may leave at once under a rate limit.
	burstPart = 16
)

// Server hands out the bytes of pinned checkpoints. Safe for concurrent use.
type Server struct {
	opt     ServerOptions
	limiter *rate.Limiter // nil: no limit
	pace    fetch.Pace    // of the throttled groups
	hashes  hashCache
	hashing chan struct{} // one request is hashed at a time
	named   chan struct{} // has a token for each reply with bytes of a named file
	applied chan struct{} // the same for MethodApplied
	// worked grows with every step of work, so that waiting receivers see progress.
	worked atomic.Uint64
	wg     sync.WaitGroup

	bytesSent  atomic.Int64
	pinsLapsed atomic.Int64

	mu          sync.Mutex
	pins        map[uint64]*servedPin
	queue       []*servedPin // waiting for a slot, in order of first asking
	slots       int          // free shares
	files       int
	finder      Finder
	taker       BatchTaker
	readApplied AppliedFunc
	check       CheckFunc
	// hashEra counts the calls of ForgetHashes.
	hashEra int
	// preparer and releaser answer for prepared files. They may be nil.
	preparer Preparer
	releaser Releaser
	// onCorruption receives files that cannot be sent. It may be nil.
	onCorruption func(CorruptFile)
	timer        *time.Timer // runs expire at the earliest deadline; nil without pins
	closed       bool
}

// NewServer returns a Server; Close it.
func NewServer(opt ServerOptions) *Server {
	def := func(v *int, d int) {
		if *v <= 0 {
			*v = d
		}
	}
	def(&opt.MaxConcurrent, 2)
	def(&opt.MaxPins, 1024)
	def(&opt.MaxPinnedFiles, 1<<18)
	if opt.PinExpiry <= 0 {
		opt.PinExpiry = 2 * time.Minute
	}
	opt.Logger = cmp.Or(opt.Logger, slog.New(slog.DiscardHandler))
	s := &Server{
		opt:     opt,
		hashing: make(chan struct{}, 1),
		named:   make(chan struct{}, namedReads),
		applied: make(chan struct{}, appliedReads),
		pins:    make(map[uint64]*servedPin),
		slots:   fetch.Shares * opt.MaxConcurrent,
	}
	if r := opt.MaxBytesPerSecond; r > 0 {
		// A larger burst would leave at once after each pause.
		s.limiter = rate.NewLimiter(rate.Limit(r), int(max(r/burstPart, leastReply)))
	}
	return s
}

// ServerStats are counters since start, and gauges.
type ServerStats struct {
	BytesSent   int64
	PinsExpired int64
	Pins        int // live
	PinnedFiles int
}

// Stats returns a copy.
func (s *Server) Stats() ServerStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return ServerStats{
		BytesSent: s.bytesSent.Load(), PinsExpired: s.pinsLapsed.Load(),
		Pins: len(s.pins), PinnedFiles: s.files,
	}
}

// Live returns the indexes of a group's pins. The log after each of them is still needed, so the
// owner does not trim it.
func (s *Server) Live(group ident.RaftGroupID) []ident.Index {
	s.mu.Lock()
	defer s.mu.Unlock()
	var at []ident.Index
	for _, p := range s.pins {
		if p.Group == group {
			at = append(at, p.Point.Index)
		}
	}
	slices.Sort(at)
	return at
}

// Transfers lists the pins that had a request for bytes.
func (s *Server) Transfers() []Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	var ts []Status
	for _, p := range s.pins {
		if p.started.IsZero() {
			continue
		}
		state := StateQueued
		if p.slot {
			state = StateTransferring
		}
		ts = append(ts, Status{
			Group: p.Group, Direction: Outgoing, State: state, Peer: p.To, Pin: p.ID,
			Index: p.Point.Index, Term: p.Point.Term,
			BytesDone: min(p.served, p.wanted), BytesTotal: p.wanted, Rate: p.meter.Rate(time.Now()),
			Started: p.started, Attempts: max(p.attempts, 1),
		})
	}
	sortTransfers(ts)
	return ts
}

// Handle answers a call whose method starts with MethodPrefix. Failures of a pin are part of the reply. An
// error means that the call is malformed.
func (s *Server) Handle(ctx context.Context, method string, req []byte) ([]byte, error) {
	switch method {
	case MethodPrefixHash:
		r, err := decodePrefixRequest(req)
		if err != nil {
			return nil, err
		}
		return s.prefixReply(ctx, r), nil
	case MethodHave, MethodBatch:
		b, err := decodeBatch(req)
		if err != nil {
			return nil, err
		}
		return s.batchReply(ctx, method, b), nil
	case MethodPrepare:
		r, err := decodePrepareRequest(req)
		if err != nil {
			return nil, err
		}
		return s.prepareReply(ctx, r), nil
	}
	r, err := decodeRequest(req)
	if err != nil {
		return nil, err
	}
	switch method {
	case MethodFiles:
		return s.filesReply(ctx, r), nil
	case MethodHashes:
		return s.hashesReply(ctx, r), nil
	case MethodChunk:
		return s.chunkReply(ctx, r), nil
	case MethodLacks:
		return s.lacksReply(r), nil
	case MethodNamedChunk:
		return s.namedReply(ctx, r), nil
	case MethodApplied:
		return s.appliedReply(ctx, r), nil
	case MethodRelease:
		return s.releaseReply(ident.RaftGroupID(r.pin), r.name), nil
	case MethodRenew:
		if !s.renew(r.pin) {
			return goneReply(r.pin), nil
		}
		return []byte{byte(statusOK)}, nil
	case MethodDone:
		s.Unpin(r.pin)
		return []byte{byte(statusOK)}, nil
	default:
		return nil, fmt.Errorf("snapshot request: unknown method %q", method)
	}
}

func goneReply(pin uint64) []byte {
	return textReply(statusGone, fmt.Sprintf("pin %016x is not here", pin))
}

// turnOf holds a pin with its slot for a request, until release. If it cannot, it returns the reply for the
// refusal.
func (s *Server) turnOf(ctx context.Context, pin uint64, reads reach) (*servedPin, []byte) {
	switch p := s.acquire(ctx, pin, reads); {
	case p == nil:
		return nil, goneReply(pin)
	case p.waiting:
		return nil, waitReply(s.worked.Add(1)) // a place in the queue counts as progress
	default:
		return p.servedPin, nil
	}
}

func (s *Server) chunkReply(ctx context.Context, r request) []byte {
	reads := anyFile
	if r.name == checkpoint.FileName {
		reads = onlyState
	}
	p, refusal := s.turnOf(ctx, r.pin, reads)
	if p == nil {
		return refusal
	}
	defer s.release(p)
	f := p.file(r.name)
	if f == nil {
		return textReply(statusError, fmt.Sprintf("snapshot has no file %q", r.name))
	}
	if r.length == 0 || r.offset >= f.size {
		return textReply(statusError,
			fmt.Sprintf("file %s has %d bytes, asked for %d from %d", r.name, f.size, r.length, r.offset))
	}
	n := s.throttleFile(ctx, s.workFor(p, f), p.Group, r.offset, int(min(int64(r.length), f.size-r.offset)))
	if n < 0 {
		return waitReply(s.worked.Load())
	}
	b := chunkReplies.Get().(*chunkReplyBuf)[:1+n]
	b[0] = byte(statusOK)
	err := s.read(p, f, b[1:], r.offset)
	if err == nil {
		err = s.CheckSent(p.Group, r.name, b[1:], r.offset)
	}
	if err != nil {
		return textReply(statusError, fmt.Sprintf("file %s: %s", r.name, err))
	}
	s.credit(p, n)
	return b
}

// chunkReplyBuf is a reply to MethodChunk: the status and the bytes.
type chunkReplyBuf [1 + ChunkBytes]byte

var chunkReplies = sync.Pool{New: func() any { return new(chunkReplyBuf) }}

// Sent takes back the memory of a reply of Handle after it was written to the network, so that a transfer
// does not make a megabyte of garbage with every chunk. Callers may call it once for each reply, or not at
// all.
func (s *Server) Sent(method string, reply []byte) {
	hasChunk := method == MethodChunk || method == MethodNamedChunk || method == MethodApplied
	if hasChunk && cap(reply) == len(chunkReplyBuf{}) {
		chunkReplies.Put((*chunkReplyBuf)(reply[:cap(reply)]))
	}
}

// workFor returns nil if a file of a pin is no background work, because its few bytes give a replica its vote.
func (s *Server) workFor(p *servedPin, f *pinnedFile) *fairshare.Work {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f == &p.files[0] || p.givesVote || p.wanted <= SmallBytes { // the first file is the checkpoint
		return nil
	}
	return s.opt.Work
}

// throttle waits for work, which may be nil, and for the rate limit. It returns how many of n bytes may be sent. Under
// a limit replies are short instead of late. -1 means that ctx ends before bytes may be sent.
func (s *Server) throttle(ctx context.Context, work *fairshare.Work, n int) int {
	if n <= 0 {
		return n
	}
	part := min(replyUnder(s.opt.MaxBytesPerSecond, n), replyUnder(work.Guaranteed(), n))

	if work.Wait(ctx, part) != nil {
		return -1
	}
	if s.limiter != nil && s.limiter.WaitN(ctx, part) != nil {
		return -1
	}
	return part
}

// throttleFile is throttle for bytes of a group's file. Only the first reply counts for the file's sync. Otherwise
// short replies would get a fraction of the guaranteed rate.
func (s *Server) throttleFile(
	ctx context.Context, work *fairshare.Work, group ident.RaftGroupID, offset int64, n int,
) int {
	if offset == 0 && work.Wait(ctx, fileCost) != nil {
		return -1
	}
	return s.throttle(ctx, work, s.throttleGroup(ctx, group, n))
}

// replyUnder returns how many of n bytes one reply may have under a rate; 0 is no limit.
func replyUnder(bytesPerSecond int64, n int) int {
	if bytesPerSecond <= 0 {
		return n
	}
	return int(min(int64(n), max(bytesPerSecond/burstPart, leastReply)))
}

// throttleGroup is throttle for the limit of a group's snapshots.
func (s *Server) throttleGroup(ctx context.Context, group ident.RaftGroupID, n int) int {
	if s.opt.Throttle == nil {
		return n
	}
	if r := s.opt.Throttle(group); r > 0 {
		n = min(n, int(max(r, fetch.LeastThrottle)/burstPart))
	}
	if s.pace.Wait(ctx, n, s.opt.Throttle, group) != nil {
		return -1
	}
	return n
}

// Close ends all pins and waits for background work. Later requests are refused.
func (s *Server) Close() error {
	s.mu.Lock()
	s.closed = true
	ids := slices.Collect(maps.Keys(s.pins))
	s.mu.Unlock()
	for _, id := range ids {
		s.Unpin(id)
	}
	s.wg.Wait()
	return nil
}
