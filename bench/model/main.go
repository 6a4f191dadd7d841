// Command model estimates how long a step of the shipped recipes takes on H100s, from the parts that docs/scaling.md lists. It prints
// the tables there and writes its plot:
//
//	go run ./bench/model docs/scaling.svg
package main

import (
	"fmt"
	"log"
	"math"
	"os"
	"strings"
)

// recipe is a step of a shipped recipe. The times are those of BenchmarkRecipe in engine/xla, in seconds.
type recipe struct {
	name                 string
	rows, shards         float64 // of the GPU that the benchmark looks at
	kernels, gpu         float64 // of that GPU
	host, search         float64 // exposed processor time for each GPU; more of it where partners are of the whole batch
	trunk, head, proxies float64 // weights
	dim, maps            float64 // floats of an embedding and of a feature map
	anyPartner           bool    // mix.partners is batch
}

var (
	cub        = recipe{name: "cub/multi_similarity_metrix_feature", rows: 100, shards: 1, kernels: 643, gpu: 15.3e-3, host: 2.9e-3}
	sop        = recipe{name: "sop/multi_similarity_metrix_feature", rows: 100, shards: 4, kernels: 3471, gpu: 25.0e-3, host: 3.6e-3}
	sopProxies = recipe{name: "sop/proxy_anchor_metrix_feature", rows: 100, shards: 4, kernels: 3494, gpu: 25.6e-3, host: 4.0e-3}
	resnet     = recipe{
		name: "sop/metrix_32gpu", rows: 125, shards: 1, kernels: 998, gpu: 22.6e-3, host: 20.3e-3 / machine, search: (50.6e-3 - 20.3e-3) / machine,
		trunk: 23.5e6, head: 1.05e6, dim: 512, maps: 2048 * 7 * 7,
	}
	vit = recipe{name: "sop/metrix_vit_s16_32gpu", rows: 128, shards: 1, kernels: 913, gpu: 20.9e-3, host: 14.3e-3 / machine, trunk: 21.7e6, head: 0.15e6, dim: 384}
)

// The parts, in seconds and bytes. docs/scaling.md says where each is from.
const (
	machine               = 8                  // GPUs
	bucket                = 2 << 20            // gradients of the trunk that are summed at a time, counted from its end
	last                  = 1 << 19            // gradients in the last bucket, that of the first layers
	launch                = 2e-6               // of a kernel
	backward              = 2. / 3             // of the time of a GPU
	linkShare             = 0.83               // of the bandwidth that sums reach
	message               = 61e-6              // from a machine to another one
	summing               = 0.20 / 0.75 / 25e6 // processor time for a number that is summed with those of others
	cores                 = 16                 // of a machine that sum, or search for partners
	bus                   = 50e9               // from the host to a GPU, or back
	links                 = 300e9              // between the GPUs of a machine
	exact                 = 5 + 4              // bytes for a number that machines sum, there and back
	short                 = 3 + 2              // with train.wire: short
	packed, turbo, goJPEG = 3450, 363, 177     // images that a core loads in a second
)

// network joins the machines.
type network struct {
	bits  float64 // a second
	bytes float64 // for a gradient
}

var usual = network{100e9, exact}

// parts is where the time of a step goes.
type parts struct{ gpu, host, gradients, rows, maps float64 }

func (p parts) total() float64 { return p.gpu + p.host + p.gradients + p.rows + p.maps }

// share is that of the time in which GPUs compute.
func (p parts) share() float64 { return p.gpu / p.total() }

// step is one of a batch of so many shards of the recipe's size. With more GPUs than shards, these are cut smaller.
func (r recipe) step(shards, gpus float64, net network) (p parts) {
	machines, own := gpus/machine, shards/gpus
	others, rate := (machines-1)/machines, net.bits/8*linkShare
	// across is the time in which machines sum numbers, where either the network or the processors are slower.
	across := func(numbers, bytes float64) float64 {
		if machines == 1 {
			return 0
		}
		return max(numbers*bytes*others/rate, numbers*summing*others/cores) + 2*message
	}
	within := func(numbers float64) float64 { return 2 * 8 * numbers * (machine - 1) / machine / links }
	p.gpu = math.Ceil(own)*r.kernels*launch + own*(r.gpu-r.kernels*launch)
	p.host = math.Ceil(own) * r.host

	// Buckets become complete one after the other during the backward pass of the last shard, and machines sum them one after the other.
	// Proxies come last. The GPUs of a machine sum in the stream in which they compute.
	pass := p.gpu / math.Ceil(own) * backward
	done := across(r.head, net.bytes)
	for hi := r.trunk; hi > 0; {
		lo := math.Floor((hi-1)/bucket) * bucket
		if lo == 0 && hi > last {
			lo = last
		}
		done = max(done, pass*(1-lo/r.trunk)) + across(hi-lo, net.bytes)
		hi = lo
	}
	p.gradients = done - pass + within(r.trunk+r.head+r.proxies)
	if r.proxies > 0 {
		p.gradients += across(r.proxies, net.bytes)
	}

	// Nothing else goes on while clean and mixed embeddings are gathered, and their gradients are summed.
	numbers := 2 * shards * r.rows * r.dim
	p.rows = within(numbers) + across(numbers, exact) + numbers*(4+8)/machine/bus
	if r.anyPartner { // a feature map comes, and its gradient goes back
		p.host += r.search * own * shards / cores
		bytes := 2 * 4 * r.maps * r.rows * own
		p.maps = bytes/links + others*bytes*(2/bus+machine/rate)
	}
	return p
}

func (r recipe) withAnyPartner() recipe {
	r.anyPartner = true
	return r
}

func (r recipe) withProxies() recipe {
	r.proxies = 11318 * r.dim
	return r
}

// variant is a line of the plot: a batch of 32 shards.
type variant struct {
	name string
	recipe
	network
}

var (
	variants = []variant{
		{"400 Gbit/s", resnet, network{400e9, exact}}, {"as shipped", resnet, usual}, {"with proxies", resnet.withProxies(), usual},
		{"25 Gbit/s, short", resnet, network{25e9, short}}, {"mix.partners: batch", resnet.withAnyPartner(), usual},
	}
	sizes = []float64{8, 16, 32, 64}
)

func (v variant) share(gpus float64) float64 { return v.step(32, gpus, v.network).share() }

func main() {
	tables()
	if len(os.Args) > 1 {
		if err := draw(os.Args[1]); err != nil {
			log.Fatal(err)
		}
	}
}

func header(columns ...string) {
	fmt.Printf("\n| %s |\n|%s\n", strings.Join(columns, " | "), strings.Repeat("---|", len(columns)))
}

func tables() {
	header("recipe", "shards", "GPU, ms", "host, ms", "GPU busy, %", "images/s")
	for _, r := range []recipe{cub, sop, sopProxies} {
		p := parts{gpu: r.gpu, host: r.host}
		fmt.Printf("| `%s` | %.0f | %.1f | %.1f | %.0f | %.0f |\n", r.name, r.shards, 1e3*p.gpu, 1e3*p.host, 100*p.share(), hundreds(r.rows/p.total()))
	}

	header("recipe", "GPUs", "GPU, ms", "host, ms", "gradients, ms", "embeddings, ms", "feature maps, ms", "GPU busy, %", "images/s")
	line := func(r recipe, shards, gpus float64) (perMachine float64) {
		p := r.step(shards, gpus, usual)
		rate := shards * r.rows / p.total()
		fmt.Printf("| `%s` | %.0f | %.1f | %.1f | %.1f | %.1f | %.1f | %.0f | %.0f |\n", r.name, gpus, 1e3*p.gpu, 1e3*p.host, 1e3*p.gradients, 1e3*p.rows, 1e3*p.maps,
			100*p.share(), hundreds(rate))
		return rate / gpus * machine
	}
	eight := resnet.withAnyPartner()
	eight.name, eight.gpu, eight.kernels = "sop/metrix_8gpu", 23.2e-3, 1014
	rate := line(eight, 8, 8)
	for _, r := range []recipe{resnet, vit} {
		for _, gpus := range sizes {
			line(r, 32, gpus)
		}
	}

	header("variant", "8 GPUs, %", "16 GPUs, %", "32 GPUs, %", "64 GPUs, %")
	for _, v := range variants {
		fmt.Printf("| %s |", v.name)
		for _, gpus := range sizes {
			fmt.Printf(" %.0f |", 100*v.share(gpus))
		}
		fmt.Println()
	}

	header("images", "cores for 8 GPUs")
	fmt.Printf("| a pack | %.0f |\n| JPEG files, `data.decoder: turbo` | %.0f |\n| JPEG files, `data.decoder: go` | %.0f |\n", math.Ceil(rate/packed), math.Ceil(rate/turbo), math.Ceil(rate/goJPEG))
}

func hundreds(x float64) float64 { return math.Round(x/100) * 100 }

// draw plots which share of a step the GPUs compute.
func draw(file string) error {
	const left, right, top, bottom = 50, 650, 40, 330
	x := func(i int) int { return left + i*(right-left)/(len(sizes)-1) }
	y := func(share float64) float64 { return bottom - share*(bottom-top) }
	var b strings.Builder
	text := func(x int, y float64, anchor, text string) {
		fmt.Fprintf(&b, `<text x="%d" y="%.0f" text-anchor="%s">%s</text>`+"\n", x, y, anchor, text)
	}
	fmt.Fprintln(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 800 380" font-family="sans-serif" font-size="13">`)
	fmt.Fprintln(&b, `<rect width="800" height="380" fill="white"/>`)
	text((left+right)/2, 20, "middle", "Estimate: share of a step in which GPUs compute (sop/metrix_32gpu)")
	text((left+right)/2, bottom+40, "middle", "GPUs, 8 in each machine")
	for share := 0.; share <= 1; share += 0.25 {
		fmt.Fprintf(&b, `<path d="M%d %.1fH%d" stroke="#ddd"/>`+"\n", left, y(share), right)
		text(left-8, y(share)+4, "end", fmt.Sprintf("%.0f %%", 100*share))
	}
	for i, gpus := range sizes {
		text(x(i), bottom+20, "middle", fmt.Sprint(gpus))
	}
	for i, n := range variants {
		var points strings.Builder
		for i, gpus := range sizes {
			fmt.Fprintf(&points, "%d,%.1f ", x(i), y(n.share(gpus)))
		}
		colour := []string{"#0072b2", "#00845f", "#d55e00", "#7a5195", "#666"}[i]
		fmt.Fprintf(&b, `<polyline points="%s" fill="none" stroke="%s" stroke-width="2"/>`+"\n", points.String(), colour)
		fmt.Fprintf(&b, `<g fill="%s">`, colour)
		text(right+8, top+20*float64(i+1), "start", n.name)
		fmt.Fprintln(&b, "</g>")
	}
	fmt.Fprintln(&b, "</svg>")
	return os.WriteFile(file, []byte(b.String()), 0o644)
}
