package schema

import "errors"

func parseProto(*Source) (Schema, error) { return nil, errors.New("this format can only be read") }
