// Package report writes the report of a run, and compares runs in tables, plots and pages.
//
// A Ran is a run that was read from its output folder. A Table compares the Rows of a sweep; each Row is one recipe, with a Run
// for every seed. The twin of a run is the same recipe without mixup, which is trained for comparison. The delivered model of a
// run is the one that other commands take.
package report
