package schema

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/base/textfile"
	"chronik/internal/cli/ui"
	"chronik/internal/schema"
	"chronik/internal/schema/jsonschema"
	"chronik/internal/schema/schemaclient"
)

// maxSchemaFile is far above the size that a registry accepts. It only ends the reading of a wrong file.
const maxSchemaFile = 16 << 20

const schemaFileLong = "\n\nFILE is - for standard input. Its name gives the format: .avsc is Avro, .proto is " +
	"Protobuf, and .json is JSON Schema, or Avro if it has a record, an enum, a fixed or a union of Avro.\n\n" +
	"NAME in `--reference` is the name by which the schema imports another one: the full name of a type in Avro, the " +
	"value of $ref in JSON Schema, and the path of the import in Protobuf."

// schemaFile is the flags of the commands that read a schema from a file.
type schemaFile struct {
	format     string
	references []string
	normalize  bool
}

func (f *schemaFile) register(c *cobra.Command) {
	c.Flags().StringVar(&f.format, "format", "", "avro, json or protobuf; default: from the name of the file")
	c.Flags().StringArrayVar(&f.references, "reference", nil,
		"an imported schema as NAME=SUBJECT[:VERSION], repeatable; without a version it is the latest")
	c.Flags().BoolVar(&f.normalize, "normalize", false, "ignore each order in the text that has no meaning")
	completeFlag(c, "format", []string{"avro", "json", "protobuf"})
}

// read returns the schema of the arguments SUBJECT and FILE. Its references may have the version Latest.
func (f *schemaFile) read(in io.Reader, args []string) (s schemaclient.Schema, err error) {
	s.Subject, s.Type = args[0], schema.Format(strings.ToUpper(f.format))
	if s.Type != "" && !slices.Contains(schema.Formats, s.Type) {
		return s, ui.Usagef("--format %s: want avro, json or protobuf", f.format)
	}
	extension := strings.ToLower(filepath.Ext(args[1]))
	if s.Type == "" && !slices.Contains([]string{".avsc", ".proto", ".json"}, extension) {
		return s, hint.With(ui.Usagef("the name %q does not give the format: want .avsc, .json or .proto", args[1]),
			"--format avro, json or protobuf names it")
	}
	for _, text := range f.references {
		ref, err := parseReference(text)
		if err != nil {
			return s, err
		}
		s.References = append(s.References, ref)
	}
	if s.Text, err = readSchemaText(in, args[1]); err != nil || s.Type != "" {
		return s, err
	}
	if s.Type = FormatOf(args[1], s.Text); s.Type == schema.JSON {
		return s, CheckJSONFile(args[1], s.Text, "--format json")
	}
	return s, nil
}

// FormatOf returns the format of a file with this name and text, or "" if they do not show it.
func FormatOf(name, text string) schema.Format {
	switch extension := strings.ToLower(filepath.Ext(name)); {
	case extension == ".proto":
		return schema.Protobuf
	case extension == ".avsc" || onlyAvro(text):
		return schema.Avro
	case extension == ".json":
		return schema.JSON
	}
	return ""
}

// onlyAvro reports whether a text can be a schema of Avro, and cannot be a JSON Schema.
func onlyAvro(text string) bool {
	var object struct{ Type string }
	_ = json.Unmarshal([]byte(text), &object) // the registry names the error in a text that is not JSON
	return slices.Contains([]string{"record", "error", "enum", "fixed"}, object.Type) ||
		strings.IndexAny(strings.TrimSpace(text), `["`) == 0
}

// CheckJSONFile refuses a file that only its name makes a JSON Schema, and that constrains nothing. JSON Schema ignores
// unknown keywords, so almost every JSON object is a valid schema. option is the way to name the format.
func CheckJSONFile(name, text, option string) error {
	what := "has no keyword that constrains a document"
	advice := "is it a document instead of its schema? " + option + " confirms that it is a schema"
	var fields map[string]json.RawMessage
	_ = json.Unmarshal([]byte(text), &fields) // the registry names the error in a text that is not JSON
	if bytes.HasPrefix(fields["schema"], []byte(`"`)) {
		what = `looks like a response of a registry, with the schema in its field "schema"`
		advice = "'chronik schema describe SUBJECT --text' prints only the schema"
		delete(fields, "format")        // 'schema describe --json' has this field, and it is also a keyword
		rest, _ := json.Marshal(fields) // they were read from JSON
		text = string(rest)
	}
	if acceptsAll(text) {
		return hint.With(fmt.Errorf("%s %s. As a JSON Schema, it accepts every document", name, what), advice)
	}
	return nil
}

// acceptsAll reports whether a text is a JSON Schema without imports for which every document is valid.
func acceptsAll(text string) bool {
	parsed, err := jsonschema.Parse(&schema.Source{Format: schema.JSON, Text: text})
	if err != nil {
		return false
	}
	anything, err := jsonschema.Parse(&schema.Source{Format: schema.JSON, Text: "{}"})
	return err == nil && len(parsed.Reads(anything, false)) == 0
}

// ParsePlace reads SUBJECT[:VERSION]. A subject may have colons, too: those of its context.
func ParsePlace(text string) (schemaclient.SubjectVersion, error) {
	if at := strings.LastIndexByte(text, ':'); at >= 0 {
		if last := text[at+1:]; last == "latest" || strings.Trim(last, "-0123456789") == "" {
			version, err := ParseVersion(last)
			return schemaclient.SubjectVersion{Subject: text[:at], Version: version}, err
		}
	}
	return schemaclient.SubjectVersion{Subject: text, Version: schemaclient.Latest}, nil
}

// parseReference reads NAME=SUBJECT[:VERSION].
func parseReference(text string) (schemaclient.Reference, error) {
	name, subject, _ := strings.Cut(text, "=")
	place, err := ParsePlace(subject)
	ref := schemaclient.Reference{Name: name, SubjectVersion: place}
	if err != nil {
		return ref, ui.Usagef("--reference %s: %w", text, err)
	}
	if ref.Name == "" || ref.Subject == "" {
		return ref, ui.Usagef("--reference %s: want NAME=SUBJECT or NAME=SUBJECT:VERSION", text)
	}
	return ref, nil
}

// readSchemaText reads a file, or standard input for the name -.
func readSchemaText(in io.Reader, name string) (string, error) {
	if name == "-" {
		name = "standard input"
	} else {
		file, err := os.Open(name)
		if err != nil {
			return "", err
		}
		defer func() { _ = file.Close() }() // read only
		in = file
	}
	return ReadText(in, name)
}

// ReadText reads the schema of the file with this name. The result is the same for each way to save it.
func ReadText(in io.Reader, name string) (string, error) {
	data, err := io.ReadAll(io.LimitReader(in, maxSchemaFile+1))
	if err != nil {
		return "", err
	}
	if len(data) > maxSchemaFile {
		return "", fmt.Errorf("%s is larger than %d MiB, so it is not a schema", name, maxSchemaFile>>20)
	}
	data, err = textfile.Decode(data)
	if at := (*textfile.LineError)(nil); errors.As(err, &at) {
		return "", hint.With(fmt.Errorf("%s:%d: %w", name, at.Line, at.Err), "save the file as UTF-8")
	}
	if len(bytes.TrimSpace(data)) == 0 {
		return "", cmp.Or(err, fmt.Errorf("%s is empty", name))
	}
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(data)), nil
}

// pinReferences replaces the version Latest by its number, because not every registry accepts it.
func pinReferences(ctx context.Context, cl *schemaclient.Client, s *schemaclient.Schema) error {
	for i, ref := range s.References {
		if ref.Version != schemaclient.Latest {
			continue
		}
		target := ref.Target(s.Subject)
		latest, err := cl.ByVersion(ctx, target)
		if err != nil {
			return withRegistryGrant(ctx, cl, fmt.Errorf("the reference %s: %w", ref.Name, err),
				topicRight(target.Subject, "Describe"))
		}
		s.References[i].Version = latest.Version
	}
	return nil
}
