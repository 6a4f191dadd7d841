// Package earlier reconstructs what releases up to 0.7.0 did not store about their runs and indexes. It is frozen: a run now
// stores all that it has decided, so nothing is added for later releases. No other package knows how an earlier release read
// or split a dataset. "Today" means this release, and a "reading" (dataset.Reading) is the options with which a dataset is opened.
// A group is a set of related images. A set's "pool" (Set.Pool) is the images of both its splits, the training images first. A set
// is "halved" if it came without splits, so that only the order of the class names divides it. A refit trains the selected model
// again, with the held-out images.
//
// The split.json of those releases lacks the reading and the folds, and the first three releases wrote no such file. Most of
// these files list every image with its label and role (train, val or test), so the old dataset readers are not needed:
//
//   - Find tries today's reader, also verbatim and with each layout of paths (reading.go). If no reading gives the stored
//     digest, Find rebuilds the dataset from the listed images, and checks the result against that digest (relisting.go).
//   - DrawingOf says how the folds are made from the stored roles (drawing.go).
//
// zipnames.go has the one guess that today's reader cannot repeat. rules.go says how a run is treated whose recipe rules this
// release lacks. indexes.go handles the labels and the unfinished parts of old embedding indexes.
package earlier
