//go:build integration && faketime

// This empty file allows functions without a body.
