package schema

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/cli/ui"
	"chronik/internal/schema/schemaclient"
)

// shapeFlags are the flags of 'schema describe' that describe the values of a schema.
type shapeFlags struct {
	example, fields bool
	message         string
	json            bool
}

func (f *shapeFlags) register(c *cobra.Command) {
	c.Flags().BoolVar(&f.example, "example", false, "print JSON that 'chronik produce --encode' can send")
	c.Flags().BoolVar(&f.fields, "fields", false, "list the fields with their types")
	c.Flags().StringVar(&f.message, "message", "",
		"the Protobuf message for --example and --fields (default: the first)")
}

func (f *shapeFlags) check(onlyText, asJSON bool) error {
	f.json = asJSON
	switch {
	case f.example && f.fields, onlyText && (f.example || f.fields):
		return ui.Usagef("--text, --example and --fields exclude each other")
	case f.message != "" && !f.example && !f.fields:
		return ui.Usagef("--message needs --example or --fields")
	}
	return nil
}

func (f *shapeFlags) print(ctx context.Context, c *cobra.Command, cl *schemaclient.Client, s *shownSchema) error {
	choice := schemaclient.Choice{ID: s.ID, Message: f.message}
	if len(s.Versions) > 0 {
		choice.Subject = s.Versions[0].Subject
	}
	shape, err := schemaclient.NewEncoder(cl).Describe(ctx, choice)
	switch {
	case err != nil:
		return err
	case f.example && shape.Example == "":
		return errors.New(strings.Join(shape.Warnings, "; "))
	case f.example:
		_, err := fmt.Fprintln(c.OutOrStdout(), shape.Example)
		return err
	}
	ui.Warn(c.ErrOrStderr(), shape.Warnings...)
	if f.json {
		return ui.PrintJSON(c.OutOrStdout(), shape.Fields)
	}
	var rows [][]string
	for _, field := range shape.Fields {
		row := []string{field.Path, field.Type, ui.Either(field.Required, "yes", "no"), field.Default, field.Doc}
		for i, text := range row {
			row[i] = schemaclient.Printable(text)
		}
		rows = append(rows, row)
	}
	return ui.Table(c.OutOrStdout(), []string{"FIELD", "TYPE", "REQUIRED", "DEFAULT", "DOC"}, rows)
}
