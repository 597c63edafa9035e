package snapshot

import "errors"

var (
	// ErrPinGone reports that the source no longer holds the snapshot.
	ErrPinGone error = refusal{errors.New("snapshot is no longer pinned")}
	// ErrNoFile reports that none of the nodes has the file that is fetched by its name.
	ErrNoFile = errors.New("no node has the file")
	// ErrTooManyPins reports that the Server has its maximum of pins or open files.
	ErrTooManyPins = errors.New("too many pinned snapshots")
	// ErrStalled reports a transfer without progress for ProgressTimeout.
	ErrStalled = errors.New("no progress")
	// ErrMismatch reports that the source's checkpoint is not the offered one.
	ErrMismatch = errors.New("not the offered snapshot")
	// ErrMustCopy reports that a Plan cannot use the local files as they are. The next Fetch hashes and copies them.
	ErrMustCopy = errors.New("local files cannot be continued")
	// ErrBusy reports that another Fetch into the same directory is running.
	ErrBusy = errors.New("a fetch into this directory is running")
	// ErrClosed reports that the Server is closed.
	ErrClosed = errors.New("snapshot server closed")
)
