// Package corpus has only tests. Its testdata holds small datasets as text, each with the rows that reading it must give.
//
// A dataset begins with "== NAME", and has these lines:
//
//	# TEXT                       a comment
//	open PATH [layout=L] [label=L]    what is opened, if not the folder
//	a/1.ppm                      an image; a path may lead through a tar or zip file
//	t.csv: TEXT                  a line of a file, or a row of a Parquet file as JSON, to which an image is added
//	--                           begins the expected rows
//
// <a,b> repeats a line for a and for b, and $1 is then its first choice.
//
// METRIX_TEST_RECORD=1 go test ./dataset/internal/corpus writes the rows.
//
// begun.jsonl has the split.json files of runs that began with a release which read such a dataset differently. Its lines never change.
//
// random_test.go generates further datasets, and disturbs them with what people leave beside their images.
package corpus
