// Package dataset opens image datasets for metric learning, decodes and augments their images, verifies and packs them,
// and generates synthetic ones.
//
// # Vocabulary
//
// A Set is an opened dataset. It has a training and a test Split, as its files give them. In benchmarks the two share no class;
// runs divide other sets as their recipe says (Set.Pool, Set.Divide). The last classes of the training split can be for
// validation: they are held out to choose the best network (Set.HoldOut). A Split lists Images; an Image has a dense class
// number 0..C-1 inside its split, and a super class (a kind of product) that groups look-alikes.
//
// The index of a set is the list of its images with their classes. A note is a sentence for the user about a set, such as which
// images were left out (Set.Notes).
//
// # Layouts
//
// "sop" is the layout of Stanford Online Products: Ebay_train.txt and Ebay_test.txt, each with a
// header and lines "image_id class_id super_class_id path"; class ids may be any size, they are
// mapped to dense numbers in ascending order. "cub" is that of CUB-200-2011 and "cars" that of Cars196,
// whose index is a MATLAB file; of both, the first half of the class ids trains, as is the
// convention. "inshop" is that of In-Shop Clothes Retrieval, whose test compares queries with a gallery:
// its test split holds the queries first (Split.QueryImages). So do "market" and "msmt17", with cameras, and
// "omniglot", with episodes. "folder" is one folder per class, either
// under train/ and test/ or in one folder whose first half of the sorted class names is the training
// split (Set.Halved). With "nested", each folder that holds images is a class, and with "names" the class is in the
// name of the file (Reading). "auto" finds out. In all, the order of
// Images is a function of the files alone.
// docs/reference/datasets.md shows them and says where the sets come from; Synth makes small ones in each layout.
//
// Two more layouts are a "table" of paths and labels, and a "pack", which holds what Pack made of a set. An encoded pack has the
// original files, and a raw pack has their pixels, decoded and resized once.
//
// # Rows
//
// A row is one image with its label, its part (train, val, test, query or gallery) and its cells, which are its values in the
// other columns of its table. The packages below internal list the rows of a dataset and assign them to parts; Open and
// OpenImages are two views of these rows (views.go). Images without a label or a split are kept beside the splits (Set.Rest).
// Pack, Verify and Set.Table go through one list of all rows (rows.go).
//
// A large pack is written in several files, also called parts, by any number of tasks (packparts.go).
// A pack can also combine several datasets (combine.go).
//
// # Reading
//
// Reading flows one way through the packages below internal. Package layouts drives these stages:
//
//	listing   which files a disk or a bucket has; each folder is listed once
//	choice    which of these files are the dataset
//	formats   which records a file has, without their meaning
//	schema    which keys are the label, the split and the group, for all files together
//	roles     which rows train, validate and test, from the counts of each split
//
// Package corpus has small datasets with their rows, so a changed reading shows in a diff. layouts/account.go compares the rows with the
// listings, and census.go describes the images that are left out. A name that only suggests a split gets a warning (Notes.Doubt).
// A set whose test split may lie under another name still opens, but split.CheckDraw refuses a run that would draw a test split from it.
//
// Code that reads many images announces them with Split.Prefetch. For files, archives and packs on a disk, a pool then keeps up to 64 reads
// in flight, within 64 MiB. A file's metadata travels with its bytes, so checking it for changes costs no request.
//
// # Sources
//
// A split reads its images from a source (source.go): a pack, or the file tree, in which a path may lead into a zip, tar or
// Parquet file. So every layout works inside an archive, and a new storage format is a file of internal/storage/archive.
// Several archives are opened as one merged folder, unless they are WebDataset shards. Whatever reads
// all images does so through a pass (pass.go), which follows the order of Parquet files.
//
// # Delivery
//
// The exact pixels of an image affect the result of a run, and a Delivery determines them. It names the decoder, the side to which
// images are resized before anything else, whether they are rotated by their EXIF orientation, and what replaces broken images.
// Set.With applies it. The source of the pixels does not matter: files and their pack deliver the same bits.
//
// Set.Corrections lists what is read differently from the first release, so that no run changes its images midway.
//
// # Invariants
//
//   - Nothing read from outside makes the package panic or allocate without bound: index lines,
//     file bytes and pixels are limited before memory is spent on them.
//   - An augmented image is a function of the source pixels, the Transform and the *random.Rand it is
//     given, which the caller keys by (seed, epoch, image, use); no state is carried between images.
//   - Filters work in whole numbers and products of floats are rounded one by one, so that results do
//     not depend on the processor.
//   - Decoded images may be shared between goroutines and must not be written to.
//
// # Cost
//
// bench/peers/loader.py measures how many training crops a core delivers, and docs/reference/performance.md has its figures.
// A Cache keeps decoded pixels, 4 bytes each, within a budget.
package dataset
