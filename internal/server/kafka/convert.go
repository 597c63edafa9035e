package kafka

import (
	"bytes"

	"chronik/internal/storage/record"
)

// forVersion returns stored batches in the format of a Fetch version: unchanged from version 4 on, as messages of magic
// 0 or 1 before. Messages may be a thousand times as long as their compressed batches. Batches whose messages do not
// fit into limit are left for the next fetch, except the first one. Markers of transactions have no messages. If
// nothing else is in the batches, next is the offset behind them.
func forVersion(version int16, batches []byte, limit int) (data []byte, next int64, err error) {
	if version >= 4 {
		return batches, 0, nil
	}
	messages := []byte{}
	for rest := batches; len(rest) > 0; {
		b, err := record.Header(rest)
		if err != nil {
			return nil, 0, err
		}
		if b.Size() > len(rest) {
			return nil, 0, record.ErrShort
		}
		if !b.IsControl() {
			n := len(messages)
			if n >= limit && n > 0 {
				break
			}
			if messages, err = record.DownConvert(messages, rest[:b.Size()], magicFor(version)); err != nil {
				return nil, 0, err
			}
			if len(messages) > limit && n > 0 {
				return bytes.Clone(messages[:n]), 0, nil // a copy, so that the rest can be freed
			}
		}
		next, rest = b.NextOffset(), rest[b.Size():]
	}
	return messages, next, nil
}

// magicFor returns the message format of a Fetch version before 4.
func magicFor(version int16) int8 {
	if version < 2 {
		return 0
	}
	return 1
}
