// Package earlier completes what releases up to 0.7.0 have stored. It is frozen: a run now stores all that it has decided, so nothing is
// added for later releases. No other package knows how an earlier release read or divided a dataset.
//
// Their split.json lacks the reading and the folds, and the first three releases wrote none. Most of these files list every image with its
// label and role, so the old readers themselves are not needed:
//
//   - Find tries today's reader, also verbatim and with each layout of paths (reading.go). If none gives the stored digest, it puts the
//     listed images together again, and checks the result against that digest (relisting.go).
//   - DrawingOf says how the folds are made from the stored roles (drawing.go).
//
// zipnames.go has the one guess that today's reader cannot repeat, and rules.go what follows for a run whose rules this release lacks.
// The rest is for the labels and the unfinished parts of indexes (indexes.go).
package earlier
