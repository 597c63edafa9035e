// Package record reads, checks, stamps, converts and builds Kafka's record batches. It has no state.
//
// A RecordBatch, message format (magic) 2, integers big-endian:
//
//	 0         8        12         16    17    21         23               27
//	┌──────────┬────────┬──────────┬─────┬─────┬──────────┬────────────────┬──
//	│ base     │ batch  │ leader   │magic│ CRC │attributes│ last offset    │
//	│ offset 8 │length 4│ epoch 4  │  1  │  4  │    2     │ delta 4        │
//	└──────────┴────────┴──────────┴─────┴─────┴──────────┴────────────────┴──
//	27          35         43         51         53         57        61
//	┌───────────┬──────────┬──────────┬──────────┬──────────┬─────────┬────────
//	│ base      │ max      │ producer │ producer │ base     │ records │ records
//	│timestamp 8│timestamp8│ id 8     │ epoch 2  │sequence 4│ count 4 │ …
//	└───────────┴──────────┴──────────┴──────────┴──────────┴─────────┴────────
//
// Batch length counts from byte 12. The CRC-32C covers byte 21 to the end, so Stamp, which sets the offset and the
// epoch, changes no bytes of the CRC. Attributes: bits 0-2 codec, 3 timestamp type, 4 transactional, 5 control. The
// records are compressed as one:
//
//	length, attributes 1, timestamp delta, offset delta, key length, key,
//	value length, value, header count, {key length, key, value length, value}…
//
// with zigzag varints for all numbers except the attributes byte, and -1 for null.
//
// Formats 0 and 1 are message sets; a compressed message ("wrapper") holds another set as its value:
//
//	offset 8, size 4, CRC-32 4, magic 1, attributes 1, [timestamp 8, magic 1],
//	key length 4, key, value length 4, value
//
// Old clients use them: UpConvert and DownConvert translate. Only format 2 is stored.
//
// # Compaction
//
// A stored batch of a compacted topic may lack records: the offset deltas of the others stay, and the records count is
// smaller than the last offset delta + 1. A batch never ends with a missing record, but for an empty batch, which only
// package segment sees. Joiner writes such batches, and AppendCopy gives those of another cluster this form.
//
// # Ownership
//
// Every function works on the caller's bytes and keeps none of them. A Batch aliases them. Decompressors and buffers
// come from pools and go back before the call returns. A record that a callback of ForEach gets is valid only inside
// the callback.
//
// # Hostile input
//
// All input may come from a malicious client. Lengths are compared with the available bytes before they are used.
// Memory grows with the output of a decompressor, up to a limit. No number in a batch determines the size of an
// allocation.
//
// # Non-goals
//
// Package partition assigns offsets and checks producer sequences, and package kafka compares timestamps with the
// clock.
package record
