package schema

import "errors"

func parseJSON(*Source) (Schema, error) { return nil, errors.New("this format can only be read") }
