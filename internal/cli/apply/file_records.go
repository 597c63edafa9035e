package apply

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.yaml.in/yaml/v3"

	"chronik/internal/base/hint"
	"chronik/internal/base/textfile"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
)

// sample is a sample record. Its partition is -1 if its key chooses it.
type sample struct {
	*kgo.Record
	line int
	// origin begins a message about a record from another file, with the name and the line.
	origin string
}

// records reads a list of records, or the file that n names.
func (r *fileReader) records(n *yaml.Node) (all []sample) {
	if n.Kind == yaml.MappingNode && len(n.Content) == 2 && n.Content[0].Value == "values" {
		for _, p := range r.pairs(n, "records") {
			if name := r.text(p.value, "values"); name != "" && r.samples {
				return r.recordFile(n.Line, name, true)
			}
		}
		return nil
	}
	if n.Kind == yaml.ScalarNode {
		if name := r.text(n, "records"); name != "" && r.samples {
			return r.recordFile(n.Line, name, false)
		}
		return nil
	}
	for _, item := range r.items(n, "records") {
		object, before := map[string]json.RawMessage{}, len(r.list)
		for name, value := range r.fields(item, "a record", "key", "value", "key_base64", "value_base64", "headers",
			"partition", "timestamp") {
			switch name {
			case "headers":
				object[name] = r.headers(value)
			case "partition":
				object[name] = r.appendJSON(nil, value)
			default:
				object[name] = r.bytesOf(value)
			}
		}
		if len(r.list) > before {
			continue
		}
		if record, err := recordOf(object); r.check(item.Line, err) {
			all = append(all, sample{record, item.Line, ""})
		}
	}
	return all
}

// bytesOf returns the text of a key or value as a string of JSON, or null. A mapping or a list is written as JSON.
func (r *fileReader) bytesOf(n *yaml.Node) json.RawMessage {
	switch {
	case isEmpty(n):
		r.add(n.Line, `the value is missing: want a text, "" for an empty one, or null`)
		return nil
	case isNull(n):
		return []byte("null")
	case n.Kind == yaml.ScalarNode:
		return quoted(n.Value)
	}
	return quoted(string(r.appendJSON(nil, n)))
}

// headers returns a mapping in the form of 'chronik consume --json'. A list of mappings can repeat a name.
func (r *fileReader) headers(n *yaml.Node) json.RawMessage {
	var all [][]byte
	for _, some := range oneOrMore(n) {
		for _, p := range r.pairs(some, "headers") {
			all = append(all, fmt.Appendf(nil, `{"key":%s,"value":%s}`, quoted(p.name), r.bytesOf(p.value)))
		}
	}
	return fmt.Appendf(nil, "[%s]", bytes.Join(all, []byte(",")))
}

// recordFile reads a file of JSON with records or only with their values, up to its first error.
func (r *fileReader) recordFile(line int, name string, onlyValues bool) (all []sample) {
	data, err := r.open(name)
	if !r.check(line, err) {
		return nil
	}
	if data, err = textfile.Decode(data); err != nil {
		r.add(line, "%s: %v", name, err)
		return nil
	}
	decoder, at, counted := json.NewDecoder(bytes.NewReader(data)), 1, 0
	for {
		begin := len(data) - len(bytes.TrimLeft(data[decoder.InputOffset():], " \t\r\n"))
		at, counted = at+bytes.Count(data[counted:begin], []byte("\n")), begin
		s := sample{line: line, origin: fmt.Sprintf("%s:%d: ", name, at)}
		var text json.RawMessage
		switch err = decoder.Decode(&text); {
		case errors.Is(err, io.EOF):
			return all
		case err != nil:
			err = hint.With(err, "want one line of JSON for each record")
		case onlyValues:
			var value bytes.Buffer
			err = json.Compact(&value, text)
			s.Record = &kgo.Record{Value: value.Bytes(), Partition: -1}
		default:
			s.Record, err = recordIn(text, name)
		}
		if err != nil {
			r.check(line, fmt.Errorf("%s%w", s.origin, err))
			return nil
		}
		all = append(all, s)
	}
}

// recordIn reads a record of the file with this name.
func recordIn(text []byte, name string) (*kgo.Record, error) {
	var object map[string]json.RawMessage
	var record *kgo.Record
	err := json.Unmarshal(text, &object)
	if err != nil {
		err = records.PlainJSONError(err)
	} else {
		record, err = recordOf(object)
	}
	if err != nil && object["offset"] == nil {
		err = hint.With(err, fmt.Sprintf("if the file has only the values, write 'records: {values: %s}'", name))
	}
	return record, err
}

// recordOf reads a record in the form of 'chronik consume --json'. Its key and value may also be other JSON than text.
func recordOf(object map[string]json.RawMessage) (*kgo.Record, error) {
	for _, name := range []string{"key", "value"} {
		var compact bytes.Buffer
		if json.Compact(&compact, object[name]) == nil && !slices.Contains([]byte(`"n`), compact.Bytes()[0]) {
			object[name] = quoted(compact.String())
		}
	}
	text, err := json.Marshal(object)
	if err != nil {
		return nil, err
	}
	given, err := records.ParseRecord(text, time.UTC)
	switch {
	case err != nil:
		return nil, err
	case len(given.Warnings) > 0:
		return nil, errors.New(ui.SomeOf(given.Warnings))
	case given.Transaction != adminapi.OutcomeCommitted:
		return nil, errors.New("the record belongs to " + given.Transaction.Describe())
	case object["offset"] != nil: // a copy of a stored record; with its old time, the retention might delete it at once
		given.Partition, given.Timestamp = -1, time.Time{}
	case object["partition"] == nil:
		given.Partition = -1
	}
	return given.Record, nil
}
