// Package parts lets any number of tasks write one result, in a folder on a disk or in a bucket. A task is one of the processes
// that a launcher starts for a command.
//
// A part is one file, made of a source shard or of a fixed range of rows. What it holds must not depend on the number of tasks,
// or on which task writes it. Every task runs the same Job:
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
// The tasks share nothing but the folder. pyarrow, Spark and Hive ignore the names that begin with an underscore.
//
//	part-00003-of-00064-PLAN.parquet    a finished part; it appears whole or not at all
//	_begun-00004-of-00064-PLAN.1        a mark: the heartbeat that task 1 renews while it writes this part
//	_commit-PLAN.RANDOM                 an intent: a task is about to write the manifest
//	_manifest.json                      names the parts of the complete result
//
// PLAN is a hash of Job.ID and of the manifest that the job replaces, its base. So no later result has the names of an earlier
// one, even if the data changes back, and a deletion that arrives late hits nothing. The steps of a job are its parts, and then
// its finish, which publishes the result.
//
// # Invariants
//
//  1. A complete result stays readable until another complete one replaces it. Parts are immutable, and one atomic write of the manifest
//     publishes them, provided that the base is still current (commit.go).
//  2. Deletion follows publishing, and takes only the plans that can no longer be published. In doubt, garbage stays and is reported.
//     A failed cleanup fails no job (tidy.go).
//  3. Do returns nil only if the result of this very job was published. A task whose job has lost to another one says so (job.go).
//  4. Timeouts never affect the result (turn.go). Marks are no locks: the other invariants hold even if all tasks do everything.
//
// With several tasks, a part costs one listing, its own file, and three small requests for each beat of its mark. A live task's part is
// repeated only if it seems to hang: after ten minutes, and ten times as long as other parts.
//
// The invariants assume consistent listings, and that no release before 8277fd2b writes the same result at the same time.
//
// # Simulation
//
// make chaos runs the protocol in virtual time, on a store with the documented rate limits and multipart rules of Amazon or Google. Updates
// overlap, and tasks are killed, frozen and cut off. None of 3 000 schedules with text, or of 180 with embeddings, lacked a whole result.
// Left out are HTTP, disks, and requests that arrive after their own retry. No real cloud was tested.
//
// With 256 tasks, 30 s for a part and 15 s for the join, no task fails and no part is written twice. The last task needs this much longer:
//
//	parts   Amazon   Google
//	   64      7 s     11 s
//	2 442      9 s     13 s
package parts
