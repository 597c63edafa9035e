package main

import (
	"time"

	"github.com/spf13/pflag"

	"chronik/internal/base/config"
)

// durationFlag is a duration that may also have days. Its text and its type are those of pflag.
type durationFlag time.Duration

// durationVar defines a flag with a duration such as 30s or 7d.
func durationVar(flags *pflag.FlagSet, at *time.Duration, name string, def time.Duration, usage string) {
	*at = def
	flags.Var((*durationFlag)(at), name, usage)
}

func (d *durationFlag) String() string { return time.Duration(*d).String() }
func (d *durationFlag) Type() string   { return "duration" }

func (d *durationFlag) Set(text string) error {
	v, err := config.ParseDuration(text)
	*d = durationFlag(v)
	return err
}
