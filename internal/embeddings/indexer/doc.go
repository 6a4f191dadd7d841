// Package indexer builds an index: it embeds the images of a dataset, and writes them with their rows (package vectors).
//
// The vector of an image depends on nothing but its contents. So the vectors of an interrupted command, or of the index that is updated,
// are not computed again.
package indexer
