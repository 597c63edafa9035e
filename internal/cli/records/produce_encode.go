package records

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"chronik/internal/base/textfile"
	"chronik/internal/cli/schema"
	"chronik/internal/cli/ui"
	"chronik/internal/client/records"
	"chronik/internal/schema/schemaclient"
)

// encodeFlags are the flags of produce that choose schemas.
type encodeFlags struct {
	parts    string
	choices  [2]schemaclient.Choice
	versions [2]string
}

// encodedParts has the order of records.Encoding.
var encodedParts = [2]string{"key", "value"}

func (f *encodeFlags) register(c *cobra.Command) {
	c.Flags().StringVar(&f.parts, "encode", "",
		"these parts are JSON, and are sent with their schemas: value, key or key,value")
	for i, part := range encodedParts {
		choice := &f.choices[i]
		c.Flags().StringVar(&choice.Subject, part+"-subject", "",
			fmt.Sprintf("the subject for the %[1]ss (default: TOPIC-%[1]s)", part))
		c.Flags().StringVar(&f.versions[i], part+"-version", "", fmt.Sprintf(
			"the version of the subject for the %ss, or latest (default: that of the original, or latest)", part))
		c.Flags().Int32Var(&choice.ID, part+"-schema-id", 0,
			fmt.Sprintf("the id of the schema for the %ss, instead of a version", part))
		c.Flags().StringVar(&choice.Message, part+"-message", "",
			fmt.Sprintf("the Protobuf message of the %ss (default: the first)", part))
	}
}

// encoding checks the flags. hasKeys says that the input can have keys.
func (f *encodeFlags) encoding(c *cobra.Command, hasKeys bool) (records.Encoding, error) {
	e, err := records.EncodingOf(f.parts)
	if err != nil || (c.Flags().Changed("encode") && e == (records.Encoding{})) {
		return e, ui.Usagef("--encode %q: want value, key or key,value", f.parts)
	}
	for i, part := range encodedParts {
		given := func(name string) bool { return c.Flags().Changed(part + "-" + name) }
		choice := &f.choices[i]
		if given("version") {
			if choice.Version, err = schema.ParseVersion(f.versions[i]); err != nil {
				return e, err
			}
		}
		switch {
		case e[i] == nil && slices.ContainsFunc([]string{"subject", "version", "schema-id", "message"}, given):
			return e, ui.Usagef("the flags for the schema of the %[1]ss need --encode %[1]s", part)
		case given("version") && given("schema-id"):
			return e, ui.Usagef("--%[1]s-version and --%[1]s-schema-id exclude each other", part)
		case given("schema-id") && choice.ID < 1:
			return e, ui.Usagef("--%s-schema-id must be 1 or higher", part)
		case e[i] != nil && part == "key" && !hasKeys:
			return e, ui.Usagef("--encode key needs --key-separator, --key, --key-column or --input json")
		case e[i] != nil:
			e[i] = choice
		}
	}
	return e, nil
}

// checkFirst reads the input of a dry run, and any file, without sending a record. It then goes back to the beginning
// of the file.
func (f *produceFlags) checkFirst(c *cobra.Command, in io.Reader, p *producing) error {
	file, begin := regularFile(in)
	checks := f.dryRun || file != nil
	if checks {
		to, err := f.inspect(c.Context(), p.topic)
		if err != nil {
			return err
		}
		p.setTopic(to)
		if to.limit.Known { // otherwise the topic does not exist yet
			if err := p.keys.open(c.Context(), false); err != nil {
				return err
			}
		}
	}
	if f.fields.encodes() && !f.fields.isJSON() {
		if err := p.schemas.CheckChoices(c.Context()); err != nil {
			return err
		}
	}
	if csv := &f.fields.csv.opt; f.fields.isCSV() {
		var err error
		if csv.Key, csv.Value, err = p.schemas.Shapes(c.Context()); err != nil {
			return err
		}
	}
	if !checks {
		return nil
	}
	err := p.produceLines(c.Context(), c.Context().Done(), textfile.NewReader(in, textfile.Encoding(f.encoding)))
	if err == nil {
		err = p.keys.readAhead(c.Context())
	}
	if err != nil {
		return fmt.Errorf("nothing was sent: %w", err)
	}
	if !f.dryRun {
		_, err = file.Seek(begin, io.SeekStart)
		return err
	}
	ui.Warn(c.ErrOrStderr(), p.inputWarnings()...)
	switch {
	case f.json:
		return json.NewEncoder(c.OutOrStdout()).Encode(produced{Records: p.sent.Load(), DryRun: true})
	case !f.quiet:
		fmt.Fprintf(c.ErrOrStderr(), "checked %s, and sent nothing\n", ui.Counted(p.sent.Load(), "record"))
	}
	return nil
}

// regularFile returns an input that can be read twice, and its position. It returns nil for a pipe or a terminal.
func regularFile(in io.Reader) (file *os.File, position int64) {
	file, ok := in.(*os.File)
	if !ok {
		return nil, 0
	}
	info, statErr := file.Stat()
	position, seekErr := file.Seek(0, io.SeekCurrent)
	if statErr != nil || seekErr != nil || !info.Mode().IsRegular() {
		return nil, 0
	}
	return file, position
}
