package records

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/base/param"
	"chronik/internal/cli/ui"
	"chronik/internal/client/records"
)

// fieldFlags are the flags of produce for the fields of records besides the key and the value.
type fieldFlags struct {
	input          string // inputLines, inputJSON or inputCSV
	key            string
	nullMarker     string
	headers        []string
	time           string
	partition      int32
	keepPartitions bool
	uncommitted    bool
	deliverAt      string
	csv            csvFlags

	hasNull  bool // whether nullMarker is given; it may be empty
	fixed    kgo.Record
	delivery *delivery // nil without deliverAt
	// encoding has the result of encodeFlags.
	encoding records.Encoding
}

const (
	inputLines = "lines"
	inputJSON  = "json"
	inputCSV   = "csv"
)

func (f *fieldFlags) register(c *cobra.Command) {
	c.Flags().StringVar(&f.input, "input", inputLines,
		"lines: each line is a record; json: objects as 'chronik consume --json' prints them; csv: a table")
	f.csv.register(c)
	c.Flags().StringVarP(&f.key, "key", "k", "", "the key of all records")
	c.Flags().StringVar(&f.deliverAt, "deliver-at", "",
		"share groups get the records at this time, as in --timestamp, or after a duration such as 10m")
	c.Flags().StringVar(&f.nullMarker, "null-marker", "",
		`a key or a value that equals this text is null; "" makes empty ones null. A null value deletes its key from a compacted topic`)
	c.Flags().StringArrayVarP(&f.headers, "header", "H", nil,
		"add this header to each record, name=value, repeatable; without = its value is null")
	c.Flags().StringVar(&f.time, "timestamp", "", "the time of all records: 2026-12-24T18:00:00Z, in local time "+
		"2026-12-24T18:00, the milliseconds since 1970, or now")
	c.Flags().Int32VarP(&f.partition, "partition", "p", -1, "send all records to this partition")
	c.Flags().BoolVar(&f.keepPartitions, "keep-partitions", false,
		"send each record to the partition that its JSON object names")
	c.Flags().BoolVar(&f.uncommitted, "uncommitted", false,
		"also send the JSON objects of aborted and of open transactions; their copies count as committed")
}

// isJSON reports whether the input has JSON objects. The flags may be nil.
func (f *fieldFlags) isJSON() bool { return f != nil && f.input == inputJSON }

// isCSV reports whether the input is a table. The flags may be nil.
func (f *fieldFlags) isCSV() bool { return f != nil && f.input == inputCSV }

// encodes reports whether a part of the records is JSON for a schema. The flags may be nil.
func (f *fieldFlags) encodes() bool { return f != nil && f.encoding != records.Encoding{} }

// haveTimes reports whether records can have another time than that of their sending.
func (f *fieldFlags) haveTimes() bool { return f.isJSON() || !f.fixed.Timestamp.IsZero() }

func (f *fieldFlags) options(c *cobra.Command) ([]kgo.Opt, error) {
	given := c.Flags().Changed
	f.hasNull = given("null-marker")
	switch {
	case f.input != inputLines && f.input != inputJSON && f.input != inputCSV:
		return nil, ui.Usagef("unknown input %q, want lines, json or csv", f.input)
	case f.isJSON() && (given("key-separator") || f.hasNull):
		return nil, ui.Usagef("--input json has keys and null of its own: --key-separator and --null-marker are not " +
			"possible")
	case given("key") && (f.isJSON() || given("key-separator") || given("key-column")):
		return nil, ui.Usagef("--key excludes --key-separator, --key-column and --input json, which read the keys")
	case f.keepPartitions && !f.isJSON():
		return nil, ui.Usagef("--keep-partitions needs --input json")
	case f.uncommitted && !f.isJSON():
		return nil, ui.Usagef("--uncommitted needs --input json")
	case f.keepPartitions && given("partition"):
		return nil, ui.Usagef("--partition and --keep-partitions exclude each other")
	case given("partition") && f.partition < 0:
		return nil, ui.Usagef("--partition %d: want 0 or higher", f.partition)
	}
	err := f.csv.check(c, f.isCSV())
	if err != nil {
		return nil, err
	}
	if f.hasNull {
		f.csv.opt.Null = &f.nullMarker
	}
	if given("key") {
		f.fixed.Key = f.orNull(append([]byte{}, f.key...))
	}
	if given("deliver-at") {
		if f.delivery, err = parseDelivery(f.deliverAt); err != nil {
			return nil, err
		}
	}
	for _, h := range f.headers {
		name, value, hasValue := strings.Cut(h, "=")
		header := kgo.RecordHeader{Key: name}
		if hasValue {
			header.Value = []byte(value)
		} else if strings.Contains(h, ":") { // rpk separates the value with a colon
			ui.Warn(c.ErrOrStderr(), fmt.Sprintf("--header %q is a name with a null value: a value follows =", h))
		}
		f.fixed.Headers = append(f.fixed.Headers, header)
	}
	if given("timestamp") {
		if f.fixed.Timestamp, err = parseTimestamp(f.time); err != nil {
			return nil, err
		}
	}
	return []kgo.Opt{kgo.RecordPartitioner(partitioner{})}, nil
}

// namePartitions reports whether the user chooses the partition of each record.
func (f *fieldFlags) namePartitions() bool { return f.partition >= 0 || f.keepPartitions }

func parseTimestamp(text string) (time.Time, error) {
	if text == "now" {
		return time.Now(), nil
	}
	if t, ok := param.ParseTime(text, time.Local); ok {
		return t, nil
	}
	return time.Time{},
		ui.Usagef("--timestamp %q: want a time such as 2026-12-24T18:00:00Z, or milliseconds since 1970",
			text)
}

// orNull returns nil for a text that means null.
func (f *fieldFlags) orNull(b []byte) []byte {
	if f != nil && f.hasNull && string(b) == f.nullMarker {
		return nil
	}
	return b
}

// apply gives the record the fields of the flags. The topic has that many partitions.
func (f *fieldFlags) apply(rec *kgo.Record, topic string, partitions int) error {
	if f == nil {
		return nil
	}
	if f.fixed.Key != nil {
		rec.Key = f.fixed.Key
	}
	rec.Headers = slices.Concat(rec.Headers, f.fixed.Headers)
	if f.delivery != nil {
		rec.Headers = append(rec.Headers, f.delivery.header())
	}
	if !f.fixed.Timestamp.IsZero() {
		rec.Timestamp = f.fixed.Timestamp
	}
	if !f.keepPartitions {
		rec.Partition = f.partition // -1 leaves the choice to the partitioner
	}
	if f.namePartitions() && int(rec.Partition) >= partitions {
		return hint.With(fmt.Errorf("topic %s has no partition %d: it has %d", topic, rec.Partition, partitions),
			fmt.Sprintf("'chronik topic alter %s --partitions N' adds partitions", topic))
	}
	return nil
}
