//go:build faketime

// This empty file allows functions without a body.
