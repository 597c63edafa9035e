package layout

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/crc"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/bucket"
)

// This file has the fencing tokens of a folder. Package fence decides when they are written.

const (
	fenceDir    = "fence/"
	knockObject = "knock"
	begunObject = "begun"
	// keptTokens stay in a folder, so that a listing beside a new token finds at least one.
	keptTokens = 2
	// listedTokens is how far below the expected token a listing begins.
	listedTokens  = 6
	maxTokenBytes = 512
)

// Tokens is a listing of the fencing tokens in a folder.
type Tokens struct {
	// Last is the newest one, zero if there is none. It has only a number if its object cannot be read.
	Last    metadata.Token
	numbers []uint64
	// begun is the store's date of the move to this folder.
	begun time.Time
}

func (c *Cluster) tokenName(number uint64) string {
	return fmt.Sprintf("%s/%s%016x", c.id, fenceDir, number)
}

func (c *Cluster) knockName() string { return c.id + "/" + fenceDir + knockObject }

// listTokens lists the tokens above a number.
func (c *Cluster) listTokens(ctx context.Context, above uint64) (all Tokens, err error) {
	dir := c.id + "/" + fenceDir
	from := dir
	if above > 0 {
		from = bucket.From(dir, fmt.Sprintf("%016x", above))
	}
	err = c.b.List(ctx, from, func(o bucket.Object) error {
		if n, err := strconv.ParseUint(strings.TrimPrefix(o.Name, dir), 16, 64); err == nil {
			all.numbers, all.Last.Number = append(all.numbers, n), max(all.Last.Number, n)
		}
		if o.Name == dir+begunObject {
			all.begun = o.Modified
		}
		return nil
	})
	return all, err
}

// Tokens lists the tokens, and reads the newest one. expected is its number as far as the caller knows, or 0. Then the
// listing passes over the names of the tokens that were removed long ago.
func (c *Cluster) Tokens(ctx context.Context, expected uint64) (Tokens, error) {
	above := expected - min(expected, listedTokens)
	all, err := c.listTokens(ctx, above)
	// Tokens are removed in order. So there are no older ones if the first of the range is gone, and a later one is not.
	if err == nil && above > 0 && (all.Last.Number == 0 || slices.Contains(all.numbers, above+1)) {
		all, err = c.listTokens(ctx, 0)
	}
	if err != nil || all.Last.Number == 0 {
		return all, err
	}

	for range 2 { // the first answer may have been corrupted on its way
		b := make([]byte, maxTokenBytes)
		n, err := c.b.ReadAt(ctx, c.tokenName(all.Last.Number), b, 0)
		if errors.Is(err, bucket.ErrArchived) {
			break
		}
		if err != nil {
			return all, err
		}
		if t, ok := decodeToken(b[:n]); ok && t.Number == all.Last.Number {
			all.Last = t
			break
		}
	}
	return all, nil
}

// encodeToken returns a line of JSON, and a line with its checksum.
func encodeToken(t metadata.Token) []byte {
	b, _ := json.Marshal(t) // it has only numbers and texts
	return fmt.Appendf(b, "\n%08x\n", crc.Sum(b))
}

func decodeToken(b []byte) (t metadata.Token, ok bool) {
	line, sum, _ := bytes.Cut(b, []byte("\n"))
	return t, string(sum) == fmt.Sprintf("%08x\n", crc.Sum(line)) && codec.UnmarshalJSON(line, &t) == nil
}

// PutToken stores a token unless the folder has one of that number. Only the next listing shows whose it is.
func (c *Cluster) PutToken(ctx context.Context, t metadata.Token) error {
	if err := c.b.PutIfAbsent(ctx, c.tokenName(t.Number), encodeToken(t)); !errors.Is(err, bucket.ErrExists) {
		return err
	}
	return nil
}

// Begin describes the branch in the folder to which a cluster has moved. It may be repeated.
func (c *Cluster) Begin(ctx context.Context, b *metadata.Branch) error {
	if err := c.PutParent(ctx, Parent{Cluster: b.From, At: time.UnixMilli(b.At).UTC(), Branch: b}); err != nil {
		return err
	}
	return c.b.Put(ctx, c.id+"/"+fenceDir+begunObject, nil)
}

// RemoveOldTokens removes the tokens of a listing except the newest ones.
func (c *Cluster) RemoveOldTokens(ctx context.Context, listed Tokens) error {
	return c.removeTokens(ctx, listed, keptTokens)
}

// RemoveTokens removes all tokens of a listing, and the knock.
func (c *Cluster) RemoveTokens(ctx context.Context, listed Tokens) error {
	if err := c.b.Delete(ctx, c.knockName()); err != nil {
		return err
	}
	return c.removeTokens(ctx, listed, 0)
}

func (c *Cluster) removeTokens(ctx context.Context, listed Tokens, keep uint64) error {
	for _, n := range listed.numbers {
		if listed.Last.Number-n < keep {
			continue
		}
		if err := c.b.Delete(ctx, c.tokenName(n)); err != nil {
			return err
		}
	}
	return nil
}

// Knock asks the writer of the folder for a token after the one with this number.
func (c *Cluster) Knock(ctx context.Context, number uint64) error {
	return c.b.Put(ctx, c.knockName(), fmt.Appendf(nil, "%016x\n", number))
}

// Knocked returns the number of the last knock, 0 if there was none. One that cannot be read is above all tokens.
func (c *Cluster) Knocked(ctx context.Context) (uint64, error) {
	b := make([]byte, maxTokenBytes)
	n, err := c.b.ReadAt(ctx, c.knockName(), b, 0)
	switch {
	case errors.Is(err, bucket.ErrNotFound):
		return 0, nil
	case err != nil && !errors.Is(err, bucket.ErrArchived):
		return 0, err
	}

	if number, err := strconv.ParseUint(strings.TrimSpace(string(b[:n])), 16, 64); err == nil {
		return number, nil
	}
	return math.MaxUint64, nil
}

// FolderOfObject returns the folder in which an object lies, and whether the object is the mark of a node.
func FolderOfObject(name string) (folder string, isMark bool) {
	folder, rest, _ := strings.Cut(name, "/")
	return folder, strings.HasPrefix(rest, nodesDir)
}
