package topic

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/textfile"
	"chronik/internal/cli/ui"
)

// maxKeyBytes bounds all keys of an erasure, so that they fit into a request.
const maxKeyBytes = 2_000_000

var keyDecoders = map[string]func(string) ([]byte, error){
	"text":   func(key string) ([]byte, error) { return []byte(key), nil },
	"base64": base64.StdEncoding.DecodeString,
	"hex":    hex.DecodeString,
}

// erasedKeys has the flags that name keys.
type erasedKeys struct {
	given        []string
	file, format string
}

func (k *erasedKeys) register(c *cobra.Command) {
	c.Flags().StringArrayVarP(&k.given, "key", "k", nil, "erase the records with this `key`; it may be repeated")
	c.Flags().StringVar(&k.file, "keys-file", "", "a `file` with one key in each line; - is standard input")
	c.Flags().StringVar(&k.format, "key-format", "text", "how the keys are written: text, base64 or hex")
}

// read returns the keys. Its errors have none of them.
func (k *erasedKeys) read(stdin io.Reader) (keys [][]byte, _ error) {
	decode, size := keyDecoders[k.format], 0
	if decode == nil {
		return nil, ui.Usagef("--key-format %s: want text, base64 or hex", k.format)
	}
	add := func(text string) error {
		key, err := decode(text)
		switch size += len(key); {
		case err != nil:
			return fmt.Errorf("the key is not valid %s", k.format)
		case len(key) == 0:
			return errors.New("the key is empty")
		case len(keys) == api.MaxErasedKeys || size > maxKeyBytes:
			return hint.With(fmt.Errorf("one erasure takes %d keys with %s in all", api.MaxErasedKeys, ui.Size(maxKeyBytes)),
				"divide the keys among several commands")
		}
		keys = append(keys, key)
		return nil
	}

	for _, key := range k.given {
		if err := add(key); err != nil {
			return nil, ui.Usagef("--key: %w", err)
		}
	}
	if k.file == "" && len(keys) > 0 {
		return keys, nil
	}
	if err := k.eachLine(stdin, add); err != nil {
		return nil, fmt.Errorf("nothing was erased: --keys-file %s: %w", k.file, err)
	}
	return keys, nil
}

// eachLine calls add for the lines of the file that are not empty.
func (k *erasedKeys) eachLine(in io.Reader, add func(string) error) error {
	if k.file != "-" {
		file, err := os.Open(k.file)
		if err != nil {
			return err
		}
		defer func() { _ = file.Close() }()
		in = file
	}
	const limit = 8 * maxKeyBytes // hex in UTF-16 has four bytes for one
	data, err := io.ReadAll(io.LimitReader(in, limit))
	if len(data) == limit {
		return fmt.Errorf("it has %s or more", ui.Size(limit))
	}
	if err == nil {
		data, err = textfile.Decode(data)
	}
	if err != nil {
		return err
	}

	err = errors.New("it has no key")
	for n, line := range strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(data)), "\n") {
		switch key := strings.TrimSpace(line); {
		case key == "":
			continue
		case k.format == "text" && (key != line || strings.ContainsFunc(key, isInvisible)):
			err = hint.With(errors.New("the key has whitespace at an end, or an invisible character"),
				"correct the line; if the key is right, use --key or --key-format base64")
		default:
			err = add(key)
		}
		if err != nil {
			return &textfile.LineError{Line: n + 1, Err: err}
		}
	}
	return err
}

func isInvisible(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Cf) }
