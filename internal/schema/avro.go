package schema

import "errors"

func parseAvro(*Source) (Schema, error) { return nil, errors.New("this format can only be read") }
