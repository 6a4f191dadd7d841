// Package split owns the split of a dataset and the identity of its data: which images a run trains on, which select its model, which
// its scores are reported on, and whether two runs had the same images.
//
// A split is given if the dataset has it, and drawn if a run makes it from its seed. The pool is all labelled images of a dataset, and
// an image is known by its position in the pool. A sum is the content hash of an image's file. The index of a dataset is its listing
// of paths, labels and columns, which is known without reading an image.
//
// There are two kinds of queries. With known classes, the queries are new images of the classes that were trained on, and the training
// images are the gallery. With new classes, the images of classes that were never trained on are compared with each other. Both at once
// share one gallery, as in a deployed index: the training images and those of the new classes.
//
// A head search is a run that caches the features of a frozen backbone, and chooses its head by cross-validation. A refit trains the
// tested model again with the held-out images included. A set without splits is halved: the order of the class names alone divides it.
// A catalogue has few labelled images of most classes, and unlabelled images whose labels a head search guesses.
//
// A Plan is a split. Opener.Open decides the plan of a run, in one of three ways:
//
//   - It is loaded, if the run has begun (resume.go). The file split.json has how the dataset was read, every image with its label, role
//     and contents, all folds and the stages (stored.go), so nothing is drawn again. It also identifies the run from which this one has
//     started (parent.go). A file that lacks the folds gets them from its roles, once; see package earlier.
//   - It is inherited, if the run starts from another one (inherit.go). A checkpoint carries the split of its run in a Record.
//   - Otherwise it is drawn (plan.go, fold.go). Given splits are kept. Without them, a fifth of the classes, of the images or of both
//     is held out for the test, and the rest is cross-validated. Related images are one group, which stays on one side (groups.go).
//     Thumbnails show which images are near-duplicates (nearduplicates.go), and decoding.go bounds their cost on a cluster.
//     A drawn plan follows from the index, the groups and the seed. What it holds out and searches is bounded (bounds.go).
//
// An Inventory is the identity of the data: the paths, labels and contents of its images, wherever the dataset lies and whether or not
// it is packed. Whatever reuses or combines results compares inventories first, and tells the user the Changes (changes.go).
// A resume, a sweep and a job get inventories through job.Request.Recall, and compare them through Distinguish. Unlike an Inventory,
// a Record has no paths.
//
// Standalone workers have no leading process, so each decides the same plan, and rank 0 stores it. Rank 0 stores it again when a head
// search has found near-duplicates, and when missing folds were added to a loaded plan. A run that draws nothing starts without the
// hashes of its images: rank 0 adds them with the first checkpoint, and updates them if a corrupt image was replaced.
//
// A tar file has no index, so the leader passes its listing to the workers (listing.go). They use it for files with the same inode and times.
package split
