package schema

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/cli/ui"
	"chronik/internal/schema"
	"chronik/internal/schema/schemaclient"
)

func newList(f *registryFlags) *cobra.Command {
	var l ui.Listing
	var deleted bool
	c := &cobra.Command{
		Use: "list", Short: "list the subjects with their compatibility levels and versions", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return f.with(c, "", func(ctx context.Context, cl *schemaclient.Client) error {
				list, err := cl.List(ctx, deleted)
				if err != nil {
					return err
				}
				var rows [][]string
				for _, s := range list {
					versions := ui.Ranges(s.Versions)
					if len(s.Deleted) > 0 {
						versions += " (deleted: " + ui.Ranges(s.Deleted) + ")"
					}
					rows = append(rows, []string{
						schemaclient.Printable(s.Subject), schemaclient.Printable(s.Format), s.Level, versions,
						fmt.Sprint(s.ID),
					})
				}
				return l.PrintWide(c.OutOrStdout(), list, []string{"SUBJECT", "FORMAT", "LEVEL", "VERSIONS"},
					[]string{"LATEST-ID"}, rows)
			})
		},
	}
	l.Register(c)
	c.Flags().BoolVar(&deleted, "deleted", false, "also list soft-deleted subjects and versions")
	return c
}

// ParseVersion reads the number of a version, or the word latest.
func ParseVersion(text string) (int32, error) {
	if text == "latest" {
		return schemaclient.Latest, nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 {
		return 0, ui.Usagef("version %q: want a number from 1, or latest", text)
	}
	return int32(n), nil
}

// shownSchema is the result of 'schema describe'.
type shownSchema struct {
	ID     int32         `json:"id"`
	Format schema.Format `json:"format"`
	// Versions has the version that was asked for, or all versions with the id.
	Versions   []schemaclient.SubjectVersion `json:"versions"`
	References []schemaclient.Reference      `json:"references"`
	Metadata   json.RawMessage               `json:"metadata,omitempty"`
	RuleSet    json.RawMessage               `json:"rule_set,omitempty"`
	Schema     string                        `json:"schema"`
}

func newShow(f *registryFlags) *cobra.Command {
	var out ui.Result
	var version string
	var onlyText bool
	var shape shapeFlags
	c := &cobra.Command{
		Use: "describe SUBJECT|ID", Short: "show a schema with its references", Args: cobra.ExactArgs(1),
		Long:    "Show a schema with its references. A number is the id of a schema, unless `--version` is given.",
		PreRunE: checkSubject,
		RunE: func(c *cobra.Command, args []string) error {
			v, err := ParseVersion(version)
			if err != nil {
				return err
			}
			if err := shape.check(onlyText, out.JSON); err != nil {
				return err
			}
			if onlyText && out.JSON {
				return ui.Usagef("--text and --json exclude each other")
			}
			return f.with(c, topicRight(args[0], "Describe"), func(ctx context.Context, cl *schemaclient.Client) error {
				s, err := findSchema(ctx, cl, schemaclient.SubjectVersion{Subject: args[0], Version: v},
					c.Flags().Changed("version"))
				if err != nil {
					return err
				}
				if shape.example || shape.fields {
					return shape.print(ctx, c, cl, s)
				}
				if onlyText {
					return out.Print(ui.Data(c.OutOrStdout()), s, "%s", s.text())
				}
				return out.Print(c.OutOrStdout(), s, "%s", s.header()+s.text())
			})
		},
	}
	out.Register(c)
	c.Flags().StringVar(&version, "version", "latest", "the version of the subject")
	c.Flags().BoolVar(&onlyText, "text", false, "print only the text of the schema")
	shape.register(c)
	return c
}

// findSchema takes a subject that is a number for an id, unless isSubject is set.
func findSchema(ctx context.Context, cl *schemaclient.Client, p schemaclient.SubjectVersion, isSubject bool) (
	*shownSchema, error,
) {
	var s *schemaclient.Schema
	var places []schemaclient.SubjectVersion
	id, err := strconv.ParseUint(p.Subject, 10, 31)
	if err != nil || isSubject {
		if s, err = cl.ByVersion(ctx, p); err != nil {
			return nil, err
		}
		places = append(places, s.Place())
	} else {
		if s, err = cl.ByID(ctx, int32(id), ""); err != nil {
			return nil, err
		}
		s.ID = int32(id)
		if places, err = cl.Places(ctx, s.ID); err != nil {
			return nil, err
		}
	}
	return &shownSchema{
		ID: s.ID, Format: s.Format(), Versions: append([]schemaclient.SubjectVersion{}, places...),
		References: append([]schemaclient.Reference{}, s.References...), Metadata: s.Metadata, RuleSet: s.RuleSet,
		Schema: s.Text,
	}, nil
}

func (s *shownSchema) header() string {
	var b strings.Builder
	line := func(name, text string) { fmt.Fprintf(&b, "%-11s%s\n", name+":", schemaclient.Printable(text)) }
	line("id", fmt.Sprint(s.ID))
	line("format", string(s.Format))
	for _, p := range s.Versions {
		line("subject", p.String())
	}
	for _, ref := range s.References {
		line("reference", ref.Name+" is "+ref.SubjectVersion.String())
	}
	if s.Metadata != nil {
		line("metadata", string(s.Metadata))
	}
	if s.RuleSet != nil {
		line("rules", string(s.RuleSet))
	}
	return b.String() + "\n"
}

// text returns the schema. The registry keeps JSON in one line, so it gets indentation.
func (s *shownSchema) text() string {
	var b bytes.Buffer
	if s.Format == schema.Protobuf || json.Indent(&b, []byte(s.Schema), "", "  ") != nil {
		return s.Schema
	}
	return b.String()
}
