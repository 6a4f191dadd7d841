// Package allreduce provides collective operations for distributed training. It sums integers and moves float32 vectors among
// the ranks of one generation of a run, which is a period with a fixed set of workers. Data travels around a ring or straight from
// rank to rank, over a Transport. [Memory] connects ranks inside one process, and [NATS] connects processes and machines through
// core NATS. [Direct] uses NATS to set up shared memory between processes of one machine, and TCP connections between machines.
//
// A collective cuts its vector into segments, usually one for each rank, and each segment into chunks. A frame is one message: a
// header, and a payload such as a chunk. A receiver returns credits, which allow the sender further chunks, and the window is the
// number of chunks that may be under way (see Flow control). World is the number of ranks.
//
// # Use
//
// Each process takes one rank, and all call the same collectives in the same order:
//
//	cfg := allreduce.DefaultConfig()
//	cfg.Run, cfg.Generation, cfg.Rank, cfg.World = "mine", 1, rank, world
//	transport, err := allreduce.NATS(connection, cfg)
//	ring, err := allreduce.New(cfg, transport)
//	defer ring.Close()
//	err = ring.Sum(ctx, step, "gradients", sum, gradientOfEachShard)
//
// [Ring.Sum] adds float32 vectors reproducibly, and [Ring.AllGather] collects a part from each rank. A collective waits for a lost
// peer until its context ends. [Ring.AllReduce] sends fewer bytes than Sum, but leaves the conversion to integers to its caller.
//
// Sum adds exactly, and rounds at the end. Give it one vector for each shard, and the result does not depend on the number of processes.
// NaN and overflow are errors on all ranks.
//
// # Ranks that come and go
//
// A ring has a fixed number of ranks. To survive a lost process, take ranks and shards from the coordinator's plans (package
// coordinator/api), and build a new ring for each generation.
//
// A newcomer needs all state that outlasts a step. With the weights alone, its optimizer takes other steps, and the ranks train different
// models without an error. Send each part with [Ring.Broadcast]:
//
//   - the weights, and the proxies;
//   - the optimizer's state, which is Optimizer.Block in package optim;
//   - what else you keep, such as batch norm statistics, an EMA of the weights, or a cross-batch memory with its labels;
//   - the number of the next step. Batches and mixes depend only on it and the seed, so they have no state.
//
// A lost process can leave the others one step apart. Gather their step numbers first, and treat every rank behind the highest as a newcomer.
//
// # Layers
//
// Ring checks the arguments of a collective and picks its algorithm: recursive doubling (rounds.go), the ring
// (alongring.go) or all-to-all (alltoall.go). The algorithms send and receive chunks through peerLinks (links.go), which
// owns the peers and does handshakes, framing and flow control over the Transport.
//
// # Rounds
//
// A vector that fits into one frame, as embeddings, scalars and barriers mostly do, reaches all ranks in ceil(log2 World) rounds
// of recursive doubling (rounds.go). Short messages cost only latency, so the number of rounds is what matters.
//
// # The ring
//
// Around the ring rank r sends chunks to its successor r+1 and nothing else; credits go the other
// way. A vector is cut into World segments. In the reduce-scatter each segment starts at the rank after its own,
// goes once around, and every rank it passes adds its own part: after World-1 hops segment i is
// complete on rank i. The all-gather sends the complete segments once more around:
//
//	      chunks                      reduce-scatter, World = 4, what each rank sends:
//	+--> 0 ------> 1 --+
//	|                  |              hop    rank 0   rank 1   rank 2   rank 3
//	|      credits     |               0       3        0        1        2
//	|    <- - - - -    |               1       2        3        0        1
//	|                  |               2       1        2        3        0
//	+--- 3 <------ 2 <-+              then rank i holds the whole sum of segment i
//
// Ranks that are all on separate machines (Config.Apart) do not use the ring, unless there are more than 64. Each rank sends the
// others what they need directly (alltoall.go), and an all-reduce is pipelined over chunks and buckets (pipeline.go).
//
// Segments travel in chunks of about 1 MiB: receive, add, send on, so all hops are at work at once.
// Broadcast is a chain along the same ring.
//
// Between ranks of one machine a chunk is written once, in the memory that both share, and read there.
// Its payload has no checksum, since it crosses no network. With ReduceScatterIntegers the caller
// writes its integers straight into that memory and reads the sums from it, so they are stored nowhere else. On other paths,
// integers are packed as they are produced.
//
// # The exchange
//
// Exchange is an all-to-all: every rank sends a vector of any length to every rank. It is for data that only one rank
// needs, namely the feature maps of mixed examples. A ring would carry them past all ranks in between, so
// they go straight from rank to rank, in rounds: in round o rank r sends to r+o and receives from
// r-o. Peers do their handshake when they first exchange. Each pair of ranks uses the same frames, sequence numbers, credits and
// errors as the ring, and exchanges and collectives of the ring may follow each other in any order. At least an empty chunk
// travels between any two ranks, so that both can check that they are in the same collective.
//
// # Direct connections
//
// Workers connect through NATS and then negotiate a faster transport (Direct). Shared memory takes a tenth of the CPU time. The TCP handshake
// is larger than a packet, which tests the MTU, and the listening port is closed after it. One TCP stream cannot fill a fast network, so two
// workers open up to twelve connections (ConnectionsPerPeer). Workers on one host have adjacent ranks, so the ring crosses the network once per host.
//
// # Cost
//
// For S bytes and N ranks, each rank sends and receives S(N-1)/N bytes in a reduce-scatter and in
// AllGather, and S in Broadcast; the latency is N-1 hops, or ceil(log2 N) in rounds. AllReduce of few integers sends S bytes in each
// round.
//
// In an Exchange a rank sends and receives exactly the bytes that go between it and others, 4 for
// each number or 2 as BFloat16, and a frame of 64 bytes to and from every rank it has nothing for. The
// latency is about one hop, as nothing waits for a third rank while chunks are within their windows;
// the first exchange adds a round trip for each of N/2 peers. With even shares the time is that of
// the bytes of one rank; at worst it is that of the longest vector of every round, one round after
// the other.
//
// # What never happens
//
// A late or foreign frame never enters a sum. Every frame carries run, generation, step, a hash of
// operation, phase and lengths, a sequence number, the sender and checksums, and is compared
// with the one frame that is due. Left-over frames of older generations are dropped.
// Any other unexpected frame ends the generation on this rank with an error,
// and an abort frame tells all other ranks. Nothing is sent twice: recovery is the next
// generation's work, not the ring's. A peer may be slow, so a rank waits for it until the context ends. The
// caller has to cancel the context when a peer is lost, or when all ranks wait for each other because a frame was lost.
//
// Sums are made of integers, so that their bits depend neither on World nor on the order of summation.
//
// # Flow control
//
// Core NATS has no flow control: it drops what a slow subscriber cannot take. So a rank sends at most
// Config.Window chunks that its successor has not consumed. The successor grants credit by reporting the total
// number of chunks it has consumed, so credits are cumulative and need no acknowledgement. In an exchange, where all ranks may send
// to one, each pair of ranks has such a window. In worlds of more than 5 ranks these windows are smaller: together they have the
// size of 4 full windows, but each has at least one chunk.
package allreduce
