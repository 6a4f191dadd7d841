package allreduce

import (
	"fmt"
	"math"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// benchTransport is a way in which benchmarks connect ranks.
type benchTransport struct {
	name string
	open opener
}

func benchTransports(b *testing.B) []benchTransport {
	srv := startServer(b)
	return []benchTransport{
		{"memory", openMemory},
		{"nats-tcp", openNATS(srv, false)},
		{"nats-inprocess", openNATS(srv, true)},
		{"shared-memory", local(openNATS(srv, false))},
	}
}

// BenchmarkAllGather gathers 100 MB of float32 among N ranks of this process, and reports the bus
// bandwidth S/t * (N-1)/N. Run it with -benchtime=10x.
func BenchmarkAllGather(b *testing.B) {
	for _, tc := range benchTransports(b) {
		for _, world := range []int{2, 4} {
			b.Run(fmt.Sprintf("%s/N=%d", tc.name, world), func(b *testing.B) {
				benchAllGather(b, rings(b, world, tc.open, defaultChunks), 25<<20)
			})
		}
	}
}

// BenchmarkLatency reports how long a round of a short collective takes, of which half are quicker.
func BenchmarkLatency(b *testing.B) {
	srv := startServer(b)
	for name, open := range map[string]opener{"nats-tcp": openNATS(srv, false), "tcp links": linked(srv)} {
		for _, world := range []int{2, 8} {
			b.Run(fmt.Sprintf("%s/N=%d", name, world), func(b *testing.B) {
				all := rings(b, world, open, defaultChunks)
				var times []time.Duration
				for b.Loop() {
					start := time.Now()
					requireNone(b, together(all, func(_ int, r *Ring) error { return r.Barrier(b.Context(), 1, "end") }))
					times = append(times, time.Since(start))
				}
				slices.Sort(times)
				b.ReportMetric(float64(times[len(times)/2].Microseconds())/float64(len(roundsOf(world))), "us/round")
			})
		}
	}
}

// cpuSeconds is the processor time of this process so far.
func cpuSeconds(b *testing.B) float64 {
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()).Seconds()
}

func defaultChunks(c *Config) {
	c.ChunkBytes, c.Window = DefaultConfig().ChunkBytes, DefaultConfig().Window
}

func benchAllGather(b *testing.B, all []*Ring, n int) {
	x, parts := scattered(make([]float32, n), evenParts(n, len(all)))
	step := func() {
		requireNone(b, together(all, func(rank int, r *Ring) error {
			return r.AllGather(b.Context(), 1, "embeddings", x[rank], parts)
		}))
	}
	step() // meet, and fill the buffers
	start, cpu, best := time.Now(), cpuSeconds(b), time.Hour
	for b.Loop() {
		t := time.Now()
		step()
		best = min(best, time.Since(t))
	}
	b.ReportMetric((cpuSeconds(b)-cpu)/float64(b.N)*1e3, "cpu-ms/op")
	ranks := float64(len(all))
	bus := func(seconds float64) float64 { return 4 * float64(n) / seconds * (ranks - 1) / ranks / 1e9 }
	b.ReportMetric(bus(time.Since(start).Seconds()/float64(b.N)), "busGB/s")
	b.ReportMetric(bus(best.Seconds()), "best-busGB/s")
}

// BenchmarkReduceScatterInt64 sums 25 million integers of the size of gradients among N ranks of this
// process, and reports the megabytes that a rank sends. Run it with -benchtime=8x.
func BenchmarkReduceScatterInt64(b *testing.B) {
	for _, tc := range benchTransports(b) {
		for _, world := range []int{2, 4} {
			b.Run(fmt.Sprintf("%s/N=%d", tc.name, world), func(b *testing.B) {
				benchReduceScatterInt64(b, rings(b, world, tc.open, defaultChunks), 25<<20)
			})
		}
	}
}

func benchReduceScatterInt64(b *testing.B, all []*Ring, n int) {
	x := make([][]int64, len(all))
	for rank := range x {
		r := random.Of(1, random.Test, uint64(rank))
		x[rank] = make([]int64, n)
		for i := range x[rank] {
			x[rank][i] = int64(math.Ldexp(1e-3*r.Norm(), 44)) // scaled as package exact scales gradients
		}
	}
	step := func() {
		requireNone(b, together(all, func(rank int, r *Ring) error {
			return r.ReduceScatterInt64(b.Context(), 1, "gradients", x[rank], evenParts(n, len(all)))
		}))
	}
	step() // meet, and fill the buffers
	sent, cpu := all[0].Stats().BytesSent, cpuSeconds(b)
	for b.Loop() {
		step()
	}
	b.ReportMetric((cpuSeconds(b)-cpu)/float64(b.N)*1e3, "cpu-ms/op")
	b.ReportMetric(float64(all[0].Stats().BytesSent-sent)/float64(b.N)/1e6, "sentMB/op")
}

// BenchmarkExchange moves 20 MB of float32 from each of 4 ranks to the others, evenly, as the feature
// maps of mixed examples, and reports what a rank sends and receives, before rounding, in GB/s each
// way. Run it with -benchtime=20x.
func BenchmarkExchange(b *testing.B) {
	for _, tc := range benchTransports(b) {
		for _, wire := range []Wire{Float32, BFloat16} {
			b.Run(fmt.Sprintf("%s/N=4/%v", tc.name, wire), func(b *testing.B) {
				benchExchange(b, rings(b, 4, tc.open, defaultChunks), 5_000_000, wire)
			})
		}
	}
}

func benchExchange(b *testing.B, all []*Ring, n int, wire Wire) {
	tr := newTraffic(len(all), wire, func(p, q int) int {
		if p == q {
			return 0
		}
		return n / (len(all) - 1)
	})
	step := func() {
		requireNone(b, together(all, func(_ int, r *Ring) error { return tr.run(b, 1, r) }))
	}
	step() // meet, and fill the buffers
	start, cpu, best := time.Now(), cpuSeconds(b), time.Hour
	for b.Loop() {
		t := time.Now()
		step()
		best = min(best, time.Since(t))
	}
	b.ReportMetric((cpuSeconds(b)-cpu)/float64(b.N)*1e3, "cpu-ms/op")
	b.ReportMetric(4*float64(n)/(time.Since(start).Seconds()/float64(b.N))/1e9, "GB/s")
	b.ReportMetric(4*float64(n)/best.Seconds()/1e9, "best-GB/s")
}

func BenchmarkRoundBFloat16(b *testing.B) {
	x := input(1, 1<<20)
	b.SetBytes(4 << 20)
	for b.Loop() {
		RoundBFloat16(x)
	}
}

// BenchmarkPack is what the one goroutine that sends to a peer does with a chunk of sums: it packs them, and takes the checksum.
func BenchmarkPack(b *testing.B) {
	r, x := random.Of(1, random.Test), make([]int64, 16<<20)
	for i := range x {
		x[i] = int64(math.Ldexp(1e-3*r.Norm(), 44))
	}
	c := &call{summands: vector(x), chunkLen: intsThatFit(1 << 20)}
	payload := make([]byte, c.payloadBytes(c.chunkLen))
	for b.Loop() {
		for lo := 0; lo+c.chunkLen <= len(x); lo += c.chunkLen {
			n, _, err := c.writePayload(payload, span{lo, lo + c.chunkLen}, asPacked)
			require.NoError(b, err)
			checksum(payload[:n])
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(x)), "ns/value")
}

// BenchmarkChunk is what the last chunk adds to an all-reduce among four ranks: one core packs it, and another sums the three that it has
// received. It reports the median for a value of each rank, which other programs on the machine hardly change.
func BenchmarkChunk(b *testing.B) {
	const world, chunks = 4, 128 // the chunks make a vector that exceeds the caches
	r, chunk := random.Of(1, random.Test), intsThatFit(1<<20)
	x := make([]int64, chunk)
	for i := range x {
		x[i] = int64(math.Ldexp(1e-3*r.Norm(), 44))
	}
	own, sums := &call{summands: vector(slices.Repeat(x, chunks))}, vector(slices.Repeat(x, chunks))
	frames := make([]message, 4*world)
	pack := func(m *message, part span) {
		n, _, err := own.writePayload(m.frame[headerBytes:cap(m.frame)], part, asPacked)
		require.NoError(b, err)
		m.frame = m.frame[:headerBytes+n]
	}
	for i := range frames {
		frames[i].frame = make([]byte, headerBytes+own.payloadBytes(chunk))
		pack(&frames[i], span{0, chunk})
	}
	var times []time.Duration
	for k := 0; b.Loop(); k++ {
		part, four := span{k % chunks * chunk, (k%chunks + 1) * chunk}, frames[k%4*world:][:world]
		start := time.Now()
		pack(&four[0], part)
		require.NoError(b, own.sumRange(part, part, sums.Finish, four[1:]))
		times = append(times, time.Since(start))
	}
	slices.Sort(times)
	b.ReportMetric(float64(times[len(times)/2])/float64(world*chunk), "ns/value")
}
