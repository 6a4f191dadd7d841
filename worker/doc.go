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
// A spare is a member without a rank, which waits until another leaves. A boundary lies before each step and evaluation, and the ranks
// exchange a few flags there, their votes. Rank 0 stores what is due in its outbox in the background, one batch of writes at a time.
// The output is on a disk, or in an object store if Config.Kept is set. The test stage scores the best model after the last step, and a
// refit trains it again on held-out images too. A worker's patience is its timeouts. A collective's argument phase is its name.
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
// # From the loop to the step
//
// Control passes from this package to the training method, back to this package, and to the method again. The method decides what a step
// does. The worker times and traces the step, and offers that service as method.Monitor, since a method must not import this package.
//
//	worker     Run, Config.run            worker.go      open the replica
//	           member.train, membership   worker.go      join the run, and receive its plans
//	           member.follow              worker.go      starts a goroutine for one plan
//	           trainer.generation         generation.go  connects the ring, and synchronises the state
//	           trainer.train              generation.go  loops: a boundary, then an evaluation or a step
//	finetune   stepper.Advance            finetune.go    implements method.Stepper
//	           around                     hooks.go       wraps the update in hooks, which act only in the first or the last step
//	           stepper.update             finetune.go    makes the closures load and compute
//	worker     monitor.TimeStep           method.go      calls load, and then compute within a span
//	step       Trainer.Step               step.go
//
// When Advance returns, trainer.afterStep counts the step and adds its line to the step log.
//
// # Boundaries and state
//
// Before each step and evaluation, the ranks all-gather a few bits (boundary.go). With this vote they agree when to follow a plan that adds
// workers, when to compare their states for a timed checkpoint, and what rank 0 has stored. If steps are short, they vote only every eighth time.
//
// At the start of a generation, the workers exchange their step and a checksum of their state. A worker that is behind receives parameters,
// statistics and optimizer state from its neighbour in the ring. The received state replaces the old one only when it is complete.
//
// A worker that starts reads only the description of the newest checkpoint. Rank 0 loads the weights if they are ahead of all workers
// (catchup.go). If the run has committed a checkpoint but the output folder has none, it is the wrong folder, and the workers stop.
//
// Rank 0 writes checkpoints in the background, from a copy, and commits each when it is complete. If the output folder is full or missing, the
// other ranks probe it, and rank 0 yields to one that can write. Evaluations and checkpoints are reported to the coordinators asynchronously
// (tellcoordinator.go), so a run can finish without them.
//
// # Faults
//
//   - Silent data corruption: the workers compare checksums of their state periodically, and before each evaluation and checkpoint. A mismatch
//     taints all gradients, so all workers roll back to the last checkpoint. A worker that differs from the majority is named and rejoins.
//     After three times it exits (divergence.go).
//   - The ring fails, but all workers are alive: a worker requests a new generation with the same members, with backoff until a step succeeds.
//   - A straggler: the others wait while it makes progress, such as an image loaded or a frame received.
//   - A hang: a worker that neither makes progress nor waits for others leaves. If all wait for each other for 1.5 s, frames were lost, and a
//     new generation starts (watchdog.go).
//   - SIGTERM: the worker leaves at once, and the others repeat the step or evaluation. Rank 0 saves a checkpoint first. Any other worker
//     does so if it is the last one alive.
//
// # The contents of images
//
// Workers hash all image files once, in the background, and the first checkpoint waits for that. A pack has the hashes already.
// Workers compare the files' metadata, which is equal on a shared disk, and otherwise the hashes. Of workers with the same files, one hashes
// them and passes the hashes on through the output folder (sharedsums.go).
//
// A file that changes during the run is refused until it has its hash again. A worker with a different image leaves and names it, and an
// intact copy wins over a corrupt one. Checkpoints store the hashes, so a run cannot be resumed with changed images (images.go, sameimages.go).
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
