package topic

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

const eraseLong = `Erase all records of some keys from topics, or one record. This cannot be undone.

Consumers no longer get the records when the command returns. Soon afterwards they have left all disks, also in
dead-letter topics and in the clones that it lists. Offsets and all other records stay as they are, and so do records
that are produced later. The command prints a receipt, and 'chronik topic erasures ID' prints it again.

A key must be equal byte for byte. --dry-run counts the records. Chronik stores and logs no key, but your shell may:
--keys-file avoids that.

` + ui.ConsentLong

// searchTimeout limits a dry run, which reads the topics.
const searchTimeout = 24 * time.Hour

// erasing has the flags of 'chronik topic erase'.
type erasing struct {
	keys      erasedKeys
	partition int32
	offset    int64
	reference string
	dryRun    bool
	wait      bool
	out       ui.Result
	consent   ui.Consent
}

func newErase(b *connect.Bootstrap) *cobra.Command {
	f := erasing{consent: ui.Consent{Verb: "erased"}}
	c := &cobra.Command{
		Use: "erase TOPIC...", Short: "erase the records of some keys, or one record", Long: eraseLong,
		Example: "  chronik topic erase orders payments --key c-7 --dry-run\n" +
			"  chronik topic erase orders --keys-file keys.txt --reference ticket-4711 --wait\n" +
			"  chronik topic erase orders --partition 2 --offset 1500",
		Args:    cobra.MinimumNArgs(1),
		PreRunE: f.check,
		RunE:    func(c *cobra.Command, args []string) error { return f.run(c, b, args) },
	}
	f.keys.register(c)
	c.Flags().Int32VarP(&f.partition, "partition", "p", 0, "the partition of the one record")
	c.Flags().Int64Var(&f.offset, "offset", 0, "the offset of the one record")
	c.Flags().StringVar(&f.reference, "reference", "",
		"your name for the request, such as a ticket; it is stored and logged")
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "make all checks, count the records, and erase nothing")
	c.Flags().BoolVar(&f.wait, "wait", false, waitUsage)
	f.out.Register(c)
	f.consent.Register(c)
	return c
}

func (f *erasing) check(c *cobra.Command, topics []string) error {
	hasPartition, hasOffset := c.Flags().Changed("partition"), c.Flags().Changed("offset")
	switch hasKeys := len(f.keys.given) > 0 || c.Flags().Changed("keys-file"); {
	case hasKeys && (hasPartition || hasOffset):
		return ui.Usagef("keys are erased from all partitions, so they exclude --partition and --offset")
	case !hasKeys && (!hasPartition || !hasOffset):
		return ui.Usagef("want --key, --keys-file, or --partition with --offset")
	case !hasKeys && (len(topics) > 1 || f.partition < 0 || f.offset < 0):
		return ui.Usagef("one record needs one topic, and a partition and an offset from 0")
	}
	return nil
}

func (f *erasing) run(c *cobra.Command, b *connect.Bootstrap, topics []string) error {
	var keys [][]byte
	if !c.Flags().Changed("offset") {
		var err error
		if keys, err = f.keys.read(c.InOrStdin()); err != nil {
			return err
		}
	}
	f.consent.InputIsData = f.keys.file == "-"
	body, _ := json.Marshal(adminapi.ErasedKeys{Binary: keys}) // bytes always encode
	cl, err := b.Outline(c.Context())
	if err != nil {
		return err
	}

	req := adminapi.EraseRecords{Topics: topics, Reference: f.reference}
	if len(keys) == 0 {
		req.Partition, req.Offset = &f.partition, &f.offset
	}
	ask := func(dryRun bool, timeout time.Duration) (api.Erasure, error) {
		req.DryRun, req.Body = dryRun, bytes.NewReader(body)
		return connect.AskOneNode(c.Context(), cl, req, timeout)
	}

	question := "erase records from " + strings.Join(topics, ", ")
	if f.dryRun || f.consent.Needed(c) {
		began := time.Now()
		stop := ui.ShowProgress(c.ErrOrStderr(), func() string {
			return "counting the records: " + ui.ShortTime(time.Since(began).Seconds())
		})
		plan, err := ask(true, searchTimeout)
		stop()
		if err != nil {
			return err
		}
		if f.dryRun {
			return printReceipt(c, f.out.JSON, &plan)
		}
		req.TopicIDs, question = plan.TopicIDs, "erase "+erasedText(&plan)
		if err := printErasedPartitions(c.ErrOrStderr(), &plan); err != nil {
			return err
		}
		warnOfKeys(c.ErrOrStderr(), &plan)
	}
	if err := f.consent.Get(c, question); err != nil {
		return err
	}

	e, err := ask(false, 3*connect.AdminTimeout)
	if err != nil {
		return err
	}
	if f.wait {
		err = awaitErasure(c, cl, &e)
	}
	return cmp.Or(printReceipt(c, f.out.JSON, &e), err)
}

// erasedText describes the records of an erasure.
func erasedText(e *api.Erasure) string {
	return fmt.Sprintf("%s of %s from %s", ui.Counted(e.Records, "record"), choiceText(e), strings.Join(e.Topics, ", "))
}

func choiceText(e *api.Erasure) string {
	if e.Offset != nil {
		return fmt.Sprint("offset ", *e.Offset)
	}
	return ui.Counted(e.Keys, "key")
}
