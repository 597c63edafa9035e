// Package testnode starts whole nodes for package inproc. That package cannot import package broker itself, because
// the tests inside package broker use it too.
//
// Its code has the build tag integration, so that a quick test cannot use it.
package testnode
