package search

import (
	"bytes"
	"encoding/binary"
	"strconv"

	"chronik/internal/base/rawjson"
	"chronik/internal/schema"
)

// key is the condition that a record has a key: these bytes, or a key that the console shows as this text.
type key struct {
	text []byte
	// exact: only the bytes count.
	exact bool
	// integers has the text as Kafka's serializers write an integer, in 4 and in 8 bytes.
	integers [][]byte
	// content is the text without its quotes.
	content string
	// words are in each spelling of the text as JSON.
	words []literal
}

func newKey(text []byte, exact bool) *key {
	k := &key{text: text, exact: exact, content: rawjson.Unquote(string(text))}
	k.words = wordsOf(literal{text: appendPlain(nil, text, false, ":")})
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || strconv.FormatInt(n, 10) != string(text) {
		return k
	}
	long := binary.BigEndian.AppendUint64(nil, uint64(n))
	k.integers = [][]byte{long}
	if n == int64(int32(n)) {
		k.integers = append(k.integers, long[4:])
	}
	return k
}

func (k *key) in(c *candidate) bool {
	found, problem := k.is(c)
	if !found {
		c.noteProblem(problem)
	}
	return found
}

func (k *key) is(c *candidate) (found bool, problem obstacle) {
	got := c.Key
	if same := got != nil && bytes.Equal(got, k.text); same || k.exact {
		return same, noObstacle
	}
	for _, integer := range k.integers {
		if bytes.Equal(got, integer) && bytes.ContainsFunc(got, isNoText) {
			return true, noObstacle
		}
	}
	id, _, ok := schema.Split(got)
	if (!ok || (id == 0 && len(got) == longBytes)) && PartOf(c.Record, PartKey).Header == nil {
		return false, noObstacle
	}
	decoded := c.contentOf(PartKey, false)
	switch text := decoded.text; {
	case decoded.schema == nil:
		return false, decoded.problem
	case rawjson.FirstByte(text) == '"':
		w := rawjson.Scanner{Rest: text}
		content := w.Text()
		return string(content) == k.content || bytes.Equal(content, k.text), noObstacle
	case rawjson.FirstByte(text) == '{' || rawjson.FirstByte(text) == '[':
		return hasAll(text, k.words) && rawjson.Equal(text, k.text), noObstacle
	}
	return string(decoded.text) == k.content, noObstacle
}

func isNoText(r rune) bool { return r < ' ' || r == '\ufffd' }
