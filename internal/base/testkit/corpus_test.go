package testkit

import (
	"math"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func corpusOf(t *testing.T, text string) ([][]any, error) {
	name := filepath.Join(t.TempDir(), "FuzzX.txt")
	NoErr(t, os.WriteFile(name, []byte(text), 0o600))
	return readCorpus(name)
}

func TestCorpusKeepsTypesAndValues(t *testing.T) {
	got, err := corpusOf(t, strings.ReplaceAll(`[]byte("\x00\xff)\t//")|string("é\n")|bool(true)|// a (comment)
byte('ÿ')|byte('\xff')|byte('\x0e')|byte('\'')|rune('€')|int32(-1)
int(-1)|int8(-128)|int16(3)|int64(-9223372036854775808)
uint(1)|uint16(65535)|uint32(7)|uint64(18446744073709551615)`, "|", "\t"))
	want := [][]any{
		{[]byte("\x00\xff)\t//"), "é\n", true},
		{byte(255), byte(255), byte(14), byte('\''), '€', int32(-1)},
		{-1, int8(-128), int16(3), int64(math.MinInt64)},
		{uint(1), uint16(65535), uint32(7), uint64(math.MaxUint64)},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, %v", got, err)
	}
}

func TestBadCorpusFails(t *testing.T) {
	_, err := readCorpus(filepath.Join(t.TempDir(), "FuzzX.txt"))
	WantErr(t, err, os.ErrNotExist)
	for _, line := range []string{
		"", "3", "int(3", "int()", "int(3x)", "int(3) int(4)", "int8(128)", "uint16(-1)", "byte('€')", "byte('ab')",
		"bool(yes)", "byte('')", `string("a)`, "[]byte(a)", "complex64(1)",
	} {
		if _, err := corpusOf(t, "int(1)\n"+line+"\n"); err == nil || !strings.Contains(err.Error(), "FuzzX.txt:2: ") {
			t.Errorf("%q: got %v", line, err)
		}
	}
}
