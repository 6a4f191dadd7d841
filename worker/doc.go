// Package worker trains a run together with other workers. A training method computes each step; this package does the rest: it
// joins the run, connects to the other workers, evaluates, and writes the step log and checkpoints.
//
// # Use
//
// Most programs call app.Train, which also splits the data and tests the model. [Run] is one worker of a run that a coordinator
// already has. Its [Config] needs a recipe, the data, an engine, a coordinator's client and a function that connects the ring.
//
// # Vocabulary
//
// A run is described by a recipe and consists of steps. The global batch of a step is divided into shards. A
// worker owns a contiguous range of shards, and therefore of the rows of the batch. The coordinator sends plans:
// the number of a generation, its members with their ranks, and which shards each of them owns. A generation is
// a period in which the members do not change; a change ends it and starts the next one. The ring is the process group of a
// generation. Its workers first meet, that is, bring their states in line. Rank 0 writes the output folder.
//
//	Run ── joins ──> plan g ──> meet ──> step, step, step … ──> finish
//	                   ^                       │
//	                   └── generation g+1 ─────┘  (a worker joined, left or was lost)
//
// # Parts
//
// A member joins the run and follows the coordinator's plans. For each plan that it takes part in, its trainer trains for one generation.
// A trainer has parts that can be read by themselves:
//
//	state      what all workers hold alike: weights, step, scores, step log; how they compare and hand it over, save and load it
//	method     what leads to the next state, and how the best one is tested (internal/train/method)
//	timetable  after which steps an evaluation or a checkpoint is due, and when the run is over
//	output     writes in the background what internal/results/outbox makes due
//	shown      what people see while the run goes on
//	figures    how fast this worker is, and for whom it waits
//
// # Invariants
//
//   - The result of a step does not depend on the number of workers (package step).
//   - All members of a generation have the same parameters. Before its first step they meet: they compare their
//     states, and the member that has done the most steps sends its state to the others. A lost worker therefore
//     costs at most the step in progress.
//   - No step calls the coordinator. The heartbeats have their own goroutine and their own connection.
//   - While a member has the state, neither a step nor a new generation waits for an object store (output.go, catchup.go).
//   - A step waits for a folder only if the recipe asks for a checkpoint while the last is being written, or if the state is too large
//     to copy (outbox.CopiesState, output.go, flight.go). The end of a run waits until everything is stored.
//   - Rank 0 yields only to a worker that can write (yield.go).
//   - The step log, the scores and the best model are part of the state (products.go).
//   - A join takes effect at the next vote, and discards no step, evaluation or head search (boundary.go).
//   - Any worker may write the output, and a stale rank 0 cannot truncate the log (internal/results/rundir).
//
// internal/simulation tests these in virtual time.
package worker
