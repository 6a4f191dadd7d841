// Distributed trains a Gorgonia model with Metrix mixup on one to four processes, and prints the same hash with any number of them.
// Start a NATS server, and then one process for each rank:
//
//	go run . -nats nats://127.0.0.1:4222 -world 3 -rank 0
//
// A shard is a fixed part of the global batch, and each process owns some shards. A row is one example of the batch. An anchor is a
// row or a proxy for which the loss has a term, and a proxy is a learnt vector that stands for a class. Each step does this:
//
//  1. Every process draws the global batch, and embeds its own shards.
//  2. Ring.AllGather gives each process all embeddings.
//  3. Loss.Evaluate compares and mixes the anchors of each own shard with the whole batch.
//  4. Ring.Sum adds up the gradients of the embeddings, and of the proxies if the loss has any.
//  5. Each process backpropagates its own shards, and Ring.Sum adds up the gradients of the weights.
//
// The number of processes is fixed. The comment of package allreduce says how to survive a lost one.
package main

import (
	"context"
	"crypto/sha256"
	"flag"
	"fmt"
	"log"
	"math"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/optim"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// A batch has 4 shards of 8 rows, with 4 rows of each class. A row has 24 inputs, and its embedding 8 dimensions. All random draws of
// batches and mixes follow from the seed.
const seed, shards, rows, perClass, inputs, dim = 1, 4, 8, 4, 24, 8

func main() {
	url := flag.String("nats", nats.DefaultURL, "address of the NATS server")
	rank := flag.Int("rank", 0, "number of this process, from 0")
	world := flag.Int("world", 1, "number of processes")
	name := flag.String("loss", "multi_similarity", "name of the loss")
	mixup := metrix.PaperMix(metrix.LevelEmbed) // These are the paper's settings for mixing embeddings.
	flag.StringVar(&mixup.Level, "level", mixup.Level, "level of mixup: embed or none")
	flag.StringVar(&mixup.Per, "per", mixup.Per, "draw lambda for each step, class or pair")
	flag.Parse()
	p := must(newProcess(*name, mixup, 20)) // The data have 20 classes.

	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute) // The ring waits for a lost process until then.
	defer cancel()
	connection := must(nats.Connect(*url))
	defer connection.Close()
	cfg := allreduce.DefaultConfig()
	// All processes must agree on Run, Generation and World. The generation stays 1, since the members never change.
	cfg.Run, cfg.Generation, cfg.Rank, cfg.World = "example", 1, run.Rank(*rank), *world
	p.join(cfg, must(allreduce.NATS(connection, cfg)))
	defer p.ring.Close()

	// The default optimizer takes all parameters as one group, [0, Hi), with the unscaled learning rate.
	adam := must(optim.New(optim.DefaultConfig(), len(p.params), []optim.Group{{Hi: len(p.params), LRScale: 1}}))
	for step := range run.Step(101) {
		gradient, batch, mix := p.gradient(ctx, step)
		if step%50 == 0 {
			// With an empty Gradient, Evaluate computes only the value. It does so here for all anchors.
			value := must(p.loss.Evaluate(metrix.Gradient{}, batch, mix, 0, metrix.NumAnchors(p.form, batch)))
			fmt.Printf("step %3d  loss %.3f\n", step, value.Total)
		}
		// Every process makes the same update of all parameters, with the learning rate 0.01.
		check(adam.Step(p.params, gradient, 0.01, optim.Range{Hi: len(p.params)}))
	}
	fmt.Printf("hash %.8x\n", sha256.Sum256(fmt.Append(nil, p.params)))
}

// process is one rank of the training.
type process struct {
	batches *sampler.Sampler // draws the global batch of each step
	form    metrix.Form      // the formula of the loss
	loss    *metrix.Loss     // evaluates form
	mixup   metrix.MixConfig
	params  []float32 // the weights, and then the proxies, if the loss has any

	ring  *allreduce.Ring
	own   run.Shards // the shards [First, First+Count) that this process computes
	parts []int      // for each rank, the number of floats in the embeddings of its shards
}

// newProcess prepares the training with the named loss, on the given number of classes. It refuses a mixup from which the loss cannot
// learn.
func newProcess(name string, mixup metrix.MixConfig, classes int) (*process, error) {
	form, err := metrix.NewForm(name, nil) // With nil, the loss has its default constants.
	if err != nil {
		return nil, err
	}
	// Losses with proxies need the constants that recipes give them (Preferred). Otherwise, ArcFace's mixed loss grows with the
	// classes.
	if form.UsesProxies() {
		entry, _ := metrix.Find(name) // NewForm has already checked the name.
		form = must(metrix.NewForm(name, entry.Preferred))
	}
	if err := metrix.CheckMix(form, mixup, perClass); err != nil {
		return nil, err
	}
	examples := make([][]int, classes) // the indices of the 10 examples of each class
	for example := range 10 * classes {
		examples[example/10] = append(examples[example/10], example)
	}
	// The sampler gets no unlabelled examples, and the loss one thread. The keys -1 and -2 give the initial weights and proxies other
	// noise than the data.
	return &process{
		batches: must(sampler.New(sampler.Config{Seed: seed, Shards: shards, Classes: shards * rows / perClass, Images: perClass}, examples, nil)),
		form:    form,
		loss:    must(metrix.New(form, 1)),
		mixup:   mixup,
		params:  slices.Concat(noise(-1, inputs*dim, 0.1), noise(-2, form.NumProxies(classes)*dim, 0.1)),
	}, nil
}

// join takes a place in the ring, and the shards that go with it.
func (p *process) join(cfg allreduce.Config, transport allreduce.Transport) {
	p.ring = must(allreduce.New(cfg, transport))
	// Each process has the speed 1, so the shards are divided as evenly as possible.
	owners := must(sampler.Assign(shards, slices.Repeat([]float64{1}, cfg.World)))
	p.own = owners[cfg.Rank]
	for _, owner := range owners {
		p.parts = append(p.parts, owner.Count*rows*dim)
	}
}

// gradient returns the gradient of a step's loss with respect to params, with the step's batch and mix. All three are the same on all
// processes. The mix has the random choices of mixup.
func (p *process) gradient(ctx context.Context, step run.Step) ([]float32, metrix.Batch, metrix.Mix) {
	weights, proxies := p.params[:inputs*dim], p.params[inputs*dim:]
	const batchFloats = shards * rows * dim // floats of all embeddings

	// Every process draws the same global batch, and embeds its own shards.
	batch := metrix.Batch{Embeddings: make([]float32, batchFloats), Dim: dim, Proxies: proxies}
	items := p.batches.Batch(step)
	for _, item := range items {
		batch.Labels = append(batch.Labels, int32(item.Class))
	}
	// For each own shard, x has the inputs, and y the outputs before normalisation. gradients has the shard's summand of the next
	// Ring.Sum.
	x, y, gradients := make([][]float32, p.own.Count), make([][]float32, p.own.Count), make([][]float32, p.own.Count)
	firstRow := func(i int) int { return (int(p.own.First) + i) * rows } // row with which own shard i begins
	for i := range p.own.Count {
		x[i] = load(items[firstRow(i):firstRow(i+1)])
		y[i], _ = model(weights, x[i], make([]float32, rows*dim)) // Only the forward pass is needed, so dy is zero.
		metrix.Normalize(batch.Embeddings[firstRow(i)*dim:firstRow(i+1)*dim], y[i], dim)
	}
	// The step and the text name the collective, which all processes must call in the same order.
	check(p.ring.AllGather(ctx, step, "embeddings", batch.Embeddings, p.parts))

	// Each shard has a range of the anchors, which are rows or proxies. They are compared and mixed with the whole batch, so every
	// embedding and every proxy gets a gradient from each shard.
	mix := metrix.DrawBatchMix(p.mixup, seed, step, batch.Labels)
	anchors := metrix.NumAnchors(p.form, batch)
	for i := range p.own.Count {
		shard := int(p.own.First) + i
		gradients[i] = make([]float32, batchFloats+len(proxies))
		grad := metrix.Gradient{Embeddings: gradients[i][:batchFloats], Proxies: gradients[i][batchFloats:]}
		// Evaluate adds the gradient of this shard's range of anchors to grad, and so to gradients[i].
		must(p.loss.Evaluate(grad, batch, mix, anchors*shard/shards, anchors*(shard+1)/shards))
	}
	sum := make([]float32, batchFloats+len(proxies))
	check(p.ring.Sum(ctx, step, "loss gradients", sum, gradients))
	byEmbedding, byProxy := sum[:batchFloats], sum[batchFloats:]

	// The backward pass goes through the normalisation and the model. The ring gets a gradient for each shard, and sums them exactly.
	// Adding them here would make the result depend on the number of processes.
	for i := range p.own.Count {
		dy := make([]float32, rows*dim)
		metrix.NormalizeBackward(dy, byEmbedding[firstRow(i)*dim:firstRow(i+1)*dim], y[i], dim)
		_, gradients[i] = model(weights, x[i], dy)
	}
	byWeight := make([]float32, len(weights))
	check(p.ring.Sum(ctx, step, "weight gradients", byWeight, gradients))
	return slices.Concat(byWeight, byProxy), batch, mix
}

// model computes y = tanh(x * weights) for one shard. Given dy, the gradient of the loss with respect to y, it also returns the
// gradient with respect to the weights. Gorgonia differentiates only scalars, and sum(y * dy) is one with the same gradient as the
// loss.
func model(weights, x, dy []float32) (y, gradient []float32) {
	g := G.NewGraph()
	matrix := func(name string, data []float32, columns int) *G.Node {
		return G.NodeFromAny(g, tensor.New(tensor.WithShape(len(data)/columns, columns), tensor.WithBacking(slices.Clone(data))), G.WithName(name))
	}
	w := matrix("w", weights, dim)
	out := G.Must(G.Tanh(G.Must(G.Mul(matrix("x", x, inputs), w))))
	byW := must(G.Grad(G.Must(G.Sum(G.Must(G.HadamardProd(out, matrix("dy", dy, dim))))), w))[0]
	var outValue, byWValue G.Value
	// Read makes the machine copy a node's value into the variable when it runs.
	G.Read(out, &outValue)
	G.Read(byW, &byWValue)
	machine := G.NewTapeMachine(g)
	defer machine.Close()
	check(machine.RunAll())
	return outValue.Data().([]float32), byWValue.Data().([]float32)
}

// load stands in for a data loader. An example has 8 inputs that depend on its class, and 16 of noise. The keys of the classes start
// at 1000, above those of the examples.
func load(items []sampler.Item) (x []float32) {
	for _, item := range items {
		x = slices.Concat(x, noise(1000+item.Class, 8, 1), noise(item.Image, inputs-8, 1))
	}
	return x
}

// noise returns n values in [-scale, scale] that depend only on the key.
func noise(key, n int, scale float64) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(scale * math.Sin(math.Pow(float64(key*n+i), 2)))
	}
	return x
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
