// Package inputs has only tests. They call the entry points of the public packages with valid arguments of which one is spoilt, and
// expect an error or a finite result, but never a panic. Each such function of a public package must have a trial. A few internal
// packages have one too.
package inputs
