// Package inputs has only tests. They call the entry points of the public packages with valid arguments of which one is spoilt, and
// expect an error or a finite result, but never a panic.
package inputs
