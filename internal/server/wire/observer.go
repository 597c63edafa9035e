package wire

// Observer follows one connection, also if that never sends a request. Options.Observe makes it.
type Observer interface {
	// Closed is called on the reading goroutine, after the last call of Serve. Replies may still follow.
	Closed()
}

// BelongsToLogin reports whether a client may send the request before it has logged in.
func (r *Request) BelongsToLogin() bool { return belongsToLogin(r.Key) }
