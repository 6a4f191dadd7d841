// Package released tests that what any release has stored still opens.
//
// Each archive in testdata holds the files that one release wrote, and checks.json, which says what commands must make of them.
// The test knows the product only by its commands and its documented files.
//
// An archive never changes. A release that begins a format adds its own:
//
//	internal/command/released/testdata/record.sh COMMIT
package released
