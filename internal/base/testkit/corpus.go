package testkit

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
)

// AddCorpus adds the inputs in testdata/corpus/FuzzName.txt to the target FuzzName. Each target calls it first, so that
// the subtest seed#N is line N+1. For a new target, create an empty file; 'make fuzz-corpus' fills it.
//
// A line has the arguments of one input, with tabs between them. They have the same form as in the files that Go's
// fuzzer writes into testdata/fuzz. A comment may follow after one more tab:
//
//	[]byte("\x00a")	int16(-3)	bool(true)	// a negative version
func AddCorpus(f *testing.F) {
	f.Helper()
	inputs, err := readCorpus("testdata/corpus/" + f.Name() + ".txt")
	if err != nil {
		f.Fatal(err)
	}
	for _, args := range inputs {
		f.Add(args...)
	}
}

func readCorpus(name string) (inputs [][]any, err error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(strings.TrimRight(line, "\r\n"), "\t//")
		var args []any
		for field := range strings.SplitSeq(line, "\t") {
			arg, err := corpusValue(field)
			if err != nil {
				return nil, fmt.Errorf("%s:%d: %.40q: %w", name, len(inputs)+1, field, err)
			}
			args = append(args, arg)
		}
		inputs = append(inputs, args)
	}
	return inputs, nil
}

// corpusValue returns the value of a conversion such as int16(-3).
func corpusValue(field string) (any, error) {
	kind, literal, _ := strings.Cut(field, "(")
	literal, closed := strings.CutSuffix(literal, ")")
	if !closed {
		return nil, errors.New("want type(value)")
	}
	switch kind {
	case "[]byte":
		s, err := strconv.Unquote(literal)
		return []byte(s), err
	case "string":
		return strconv.Unquote(literal)
	case "bool":
		return strconv.ParseBool(literal)
	case "byte", "uint8":
		return integer[uint8](literal)
	case "uint16":
		return integer[uint16](literal)
	case "uint32":
		return integer[uint32](literal)
	case "uint64":
		return integer[uint64](literal)
	case "uint":
		return integer[uint](literal)
	case "int8":
		return integer[int8](literal)
	case "int16":
		return integer[int16](literal)
	case "rune", "int32":
		return integer[int32](literal)
	case "int64":
		return integer[int64](literal)
	case "int":
		return integer[int](literal)
	}
	return nil, errors.New("unknown type")
}

// integer reads a decimal number or a quoted character. It must be in the range of T.
func integer[T any](literal string) (n T, err error) {
	if strings.HasPrefix(literal, "'") {
		char, err := strconv.Unquote(literal)
		if err != nil || char == "" {
			return n, strconv.ErrSyntax
		}
		code := rune(char[0]) // an escape such as '\xff' gives one byte, which is not UTF-8
		if len(char) > 1 {
			code = []rune(char)[0]
		}
		literal = strconv.Itoa(int(code))
	}
	_, err = fmt.Sscanf(literal+"\n", "%d\n", &n)
	return n, err
}
