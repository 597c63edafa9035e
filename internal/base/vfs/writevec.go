package vfs

import "bytes"

// writeJoined joins the pieces and writes them with one call.
func writeJoined(f File, bufs [][]byte, off int64) error {
	var b []byte
	if len(bufs) == 1 {
		b = bufs[0]
	} else {
		b = bytes.Join(bufs, nil)
	}
	_, err := f.WriteAt(b, off)
	return err
}
