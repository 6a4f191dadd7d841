// Package parts lets any number of tasks write one result, in a folder on a disk or in a bucket.
//
// A part is one file, made of a source shard or of a fixed range of rows. What it holds must not depend on the number of tasks, or on
// who writes it. Every task runs the same Job:
//
//	job := parts.Job{
//		Address: "s3://BUCKET/shop.parquet",
//		ID:      modelHash + dataHash,
//		Parts:   len(shards),
//		Ext:     ".parquet",
//		Write:   func(ctx context.Context, part int, f *os.File) error { return convert(ctx, f, shards[part]) },
//	}
//	outcome, err := job.Do(ctx, parts.Task{Rank: 1, Count: 4}) // commands get the task from rendezvous.Task
//
// A reader asks for the manifest, which is refused while parts are missing:
//
//	folder, err := parts.Open(ctx, address)
//	manifest, err := folder.Manifest(ctx)
//	file, err := folder.Read(ctx, manifest.Parts[0])
//
// The tasks share nothing but the folder, and learn everything from its listing:
//
//	part-00003-of-00064-ID.parquet    a finished part; it appears whole or not at all
//	_begun-00004-of-00064-ID.1        an empty mark: task 1 has begun this part
//	_manifest.json                    the result is complete
//
// Task r of n writes the parts r, r+n, r+2n and so on, and skips the finished ones. Then it gives the others a moment, and goes on to
// parts that nobody has begun. At last it repeats parts that were begun long ago. Whoever finds all parts writes the manifest.
// So Do returns nil only if the result is complete, also if the other tasks have died, start later or write elsewhere.
//
// Marks are no locks. Two tasks may write the same part, which wastes time and does no harm. A kill costs the part in progress.
// Every name has a hash of Job.ID, so parts of another model or of other data are never taken for those of this job.
// pyarrow, Spark and Hive ignore the names that begin with an underscore.
//
// With several tasks, a part costs one listing, one mark and its own file.
package parts
