// Package indexer builds an index: it embeds the images of a dataset, and writes them with their rows (package vectors).
//
// The vector of an image depends on nothing but the image's contents, whose hash is called its key. So the vectors of an
// interrupted command, or of the index that is updated, are not computed again.
//
// A task is one of the processes that share the work. A single task that writes to a disk keeps the vectors in a partial file
// (vectors.Partial). Otherwise the index is written in parts at the destination (package parts). A part is a range of the rows in
// reading order, whose length follows from the number of rows alone. Tasks that share a .parquet index leave it in parts. In all
// other cases, the parts are joined into one file at the end.
//
// The plan of an index is a hash of the model and of the images. Tasks with the same plan work on the same index. A task is late
// if the others have completed that index before it starts.
//
// For a folder or a table, a task holds all rows in memory. For a pack or for shards, it holds one piece at a time (Pieces). A pack
// is a dataset in metrix's own packed format; a raw pack holds decoded pixels instead of image files.
//
// Shards are embedded before their labels are known, and the stored vectors and rows of one shard are its scan. One task then joins
// the vectors to the rows by their content hashes (shards.go).
package indexer
