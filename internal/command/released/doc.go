// Package released tests that the files that any release has written can still be opened.
//
// Each archive in testdata holds the files that one release wrote, and checks.json, which says what commands must make of them.
// The test knows the product only by its commands and its documented files.
//
// An archive never changes. A release that introduces a file format adds its own archive:
//
//	internal/command/released/testdata/record.sh COMMIT
package released
