package certs

import (
	"testing"
	"time"

	"chronik/internal/base/testkit"
)

// FuzzPEM reads files with any content. ReadAuthority reads both kinds of files.
func FuzzPEM(f *testing.F) {
	testkit.AddCorpus(f)
	pair, err := NewAuthority("a", time.Unix(1e9, 0), CALifetime)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(pair.Cert, pair.Key)
	f.Add([]byte("\ufeff  "+string(pair.Cert)), append(pair.Cert, pair.Key...))
	f.Fuzz(func(_ *testing.T, cert, key []byte) {
		_, _ = ReadAuthority(cert, key)
		_, _ = ParsePair(cert, key)
		if all, err := Parse(cert); err == nil {
			_, _ = Name(all[0])
		}
	})
}
