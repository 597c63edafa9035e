package partition

// Gate decides about a batch of a client. It returns the reason for a refusal, or calls propose before it returns. The
// batch is then appended only in the leader epoch in which the Gate has decided.
type Gate func(batch []byte, propose func(epoch int32)) error

// SetGate puts a Gate in front of Append. It must be called before the first Append.
func (p *Partition) SetGate(g Gate) { p.gate = g }

func (p *Partition) appendThroughGate(batch []byte, opt AppendOptions, done func(AppendResult)) {
	err := p.gate(batch, func(epoch int32) { p.append(batch, opt, epoch, done) })
	if err != nil {
		p.Refused(batch)
		done(AppendResult{BaseOffset: -1, LogAppendTimeMs: -1, LogStartOffset: p.LogStartOffset(), Err: err})
	}
}

// AppendOwn appends a batch of the Gate's owner, only in this leader epoch. It has no deadline: done is called when the
// batch is applied, or cannot be appended in this epoch any more.
func (p *Partition) AppendOwn(batch []byte, epoch int32, done func(error)) {
	p.append(batch, AppendOptions{Acks: 1}, epoch, func(res AppendResult) { done(res.Err) })
}
