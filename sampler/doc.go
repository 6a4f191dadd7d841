// Package sampler decides which images make the global batch of a step. A batch is a function of
// (seed, step) and the classes of the training set alone: the number of workers, a restart or a
// change of membership cannot alter it.
//
// # Use
//
//	s, err := sampler.New(sampler.Config{Seed: 1, Shards: 4, Classes: 20, Images: 5}, imagesOfEachClass, nil)
//	owners, err := sampler.Assign(4, speedOfEachWorker)
//	items := s.Batch(step) // the same on every worker; each loads the rows of its own shards
//
// # Vocabulary
//
// The global batch has P classes with K images each, P*K rows. It is made of S equal
// shards; S divides P, so a shard contributes P/S classes to every step. A worker owns a contiguous
// range of shards (Assign). An epoch consists of a number of passes; a pass shows every class. The number of passes is chosen so
// that an epoch sees about every image once. With Config.EpochByImages, an epoch ends after as many batches as fit into the images.
// A visit of a class is one appearance in a batch, with K images. A round of a class uses each of its images once.
//
// An epoch is planned from (seed, epoch) in three layers:
//
//	deal    classes to shards: class counts differ by at most 1, image counts by at most the size
//	        of the largest class
//	order   of a shard's classes, shuffled anew in each pass and cut into steps of P/S classes; the
//	        last step of a pass is completed with the first classes of the same order
//	images  of a class, a fresh permutation per round; a visit takes the next K of them
//
// Invariants, each of them a test:
//   - Within a shard and a pass no class appears twice before all have appeared once; only the last
//     step of a pass can hold a class for the second time, and no step holds a class twice.
//   - Within an epoch all images of a class are used once before any is used twice, and so on:
//     Item.Use is the round of its class.
//   - A visit holds no image twice if the class has at least K images; a smaller class shows all
//     its images before any of them again.
//   - StepsPerEpoch is the same in every epoch.
//
// A class with a single image is allowed: it fills its K rows with K uses of that image, which the
// augmentation makes different (it is keyed by Item.Use). Such a class has only itself as positive;
// whether that is wanted is for the owner of the data to say ("metrix data verify" counts them).
//
// With Config.Spread, the planned rows of a step are then redistributed among the shards, so that the images of a class lie in
// different shards (spread.go). A shard still has P*K/S labelled rows, ordered by class, but a class's rows are not adjacent in the batch.
//
// If some images have no label, a step also has U unlabelled images, U/S in every shard, after the shard's
// labelled rows:
//
//	shard 0                shard 1                ...
//	P*K/S labelled | U/S   P*K/S labelled | U/S
//
// The unlabelled images have their own rounds, which ignore epochs. A round is ceil(M/U) steps and shows each of the M
// images once, in an order drawn for the round. Its last step is completed with the first images of
// that order. So no step holds an image twice.
//
// Batches that are balanced over super classes are planned differently, see superclasses.go: a class is not bound to a shard, and the
// first invariant does not hold. The same is true of classes that are drawn by their size (bysize.go), and of a registered Rule,
// which takes the place of deal and order. For batches that are drawn independently (independent.go), only the last invariant holds,
// and no step holds a class twice.
//
// Cost: a plan of Stanford Online Products (59 551 images, 11 318 classes) takes about 5 ms and
// 12 bytes per row of the epoch, a round 8 bytes per unlabelled image. The last two plans and the last two rounds are cached.
package sampler
