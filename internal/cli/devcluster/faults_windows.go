package devcluster

import "context"

func freeze(context.Context, int) error { return supported() }
