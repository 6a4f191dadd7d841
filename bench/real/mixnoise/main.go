// Mixnoise measures how the noise of the multi-similarity loss's gradient falls with the batch size, without mixup and with each way of
// drawing lambda. It prints a table of docs/results.md.
//
//	go run ./bench/real/mixnoise VECTORS
//
// VECTORS is what `metrix embed` has written for a dataset; its training images are used. The gradient is that of a linear layer behind
// the embeddings, at the identity. Two variances are taken over random batches and draws, both divided by the squared length of the mean
// gradient: the total one, and that along the one direction which contracts or expands all embeddings.
package main

import (
	"errors"
	"fmt"
	"log"
	"os"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/mat"
	"gonum.org/v1/gonum/stat"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

const (
	batches        = 40
	imagesPerClass = 4
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: mixnoise VECTORS")
	}
	if err := printTable(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func printTable(path string) error {
	set, err := vectors.Read(path)
	if err != nil {
		return err
	}
	fmt.Println("| batch size | mixup | total variance | variance of the contraction |")
	for _, classes := range []int{16, 64, 240} {
		for _, mix := range []metrix.MixConfig{{Level: metrix.LevelNone, Per: "none"}, drawnPer("step"), drawnPer("class")} {
			total, contraction, err := gradientNoise(set, classes, mix)
			if err != nil {
				return err
			}
			fmt.Printf("| %d | %s | %.2f | %.4f |\n", classes*imagesPerClass, mix.Per, total, contraction)
		}
	}
	return nil
}

// drawnPer is the paper's embedding mixup.
func drawnPer(per string) metrix.MixConfig {
	return metrix.MixConfig{Level: metrix.LevelEmbed, Weight: 0.4, Alpha: 2, Pairs: "both", Per: per}
}

// trainingClasses lists the training images of each class.
func trainingClasses(set *vectors.Set) (classes [][]int) {
	number := map[string]int{}
	for i, label := range set.Labels {
		if set.Splits[i] != "train" {
			continue
		}
		if _, seen := number[label]; !seen {
			number[label] = len(classes)
			classes = append(classes, nil)
		}
		classes[number[label]] = append(classes[number[label]], i)
	}
	return classes
}

func gradientNoise(set *vectors.Set, classes int, mix metrix.MixConfig) (total, contraction float64, err error) {
	draw, err := sampler.New(sampler.Config{Seed: 1, Shards: 1, Classes: classes, Images: imagesPerClass}, trainingClasses(set), nil)
	form, unknown := metrix.NewForm("multi_similarity", nil)
	if err = errors.Join(err, unknown); err != nil {
		return 0, 0, err
	}
	loss, err := metrix.New(form, 1)
	if err != nil {
		return 0, 0, err
	}
	mean, meanSquare := make([]float64, set.Dim*set.Dim), 0.0
	centre, contractions := meanDirection(set), make([]float64, batches)
	for step := range run.Step(batches) {
		b := metrix.Batch{Dim: set.Dim}
		for _, item := range draw.Batch(step) {
			b.Embeddings = append(b.Embeddings, set.X[item.Image*set.Dim:][:set.Dim]...)
			b.Labels = append(b.Labels, int32(item.Class))
		}
		g, err := layerGradient(loss, b, metrix.DrawBatchMix(mix, 1, step, b.Labels))
		if err != nil {
			return 0, 0, err
		}
		contractions[step] = mat.Inner(centre, mat.NewDense(set.Dim, set.Dim, g), centre)
		floats.AddScaled(mean, 1.0/batches, g)
		meanSquare += floats.Dot(g, g) / batches
	}
	// Both estimates are unbiased: the squared length of a sample's mean includes a part of the variance.
	variance := (meanSquare - floats.Dot(mean, mean)) * batches / (batches - 1)
	signal := floats.Dot(mean, mean) - variance/batches
	return variance / signal, stat.Variance(contractions, nil) / signal, nil
}

// meanDirection is the unit vector towards the mean embedding. A layer that stretches it moves all embeddings closer together.
func meanDirection(set *vectors.Set) *mat.VecDense {
	sum := make([]float64, set.Dim)
	for i, x := range set.X {
		sum[i%set.Dim] += float64(x)
	}
	floats.Scale(1/floats.Norm(sum, 2), sum)
	return mat.NewVecDense(set.Dim, sum)
}

// layerGradient is the gradient of the loss of normalize(W x) with respect to W, at the identity.
func layerGradient(loss *metrix.Loss, b metrix.Batch, mix metrix.Mix) ([]float64, error) {
	byRow := make([]float32, len(b.Embeddings))
	if _, err := loss.Evaluate(metrix.Gradient{Embeddings: byRow}, b, mix, 0, b.Size()); err != nil {
		return nil, err
	}
	metrix.NormalizeBackward(byRow, byRow, b.Embeddings, b.Dim)
	matrix := func(rows []float32) *mat.Dense {
		wide := make([]float64, len(rows))
		for i, x := range rows {
			wide[i] = float64(x)
		}
		return mat.NewDense(b.Size(), b.Dim, wide)
	}
	var g mat.Dense
	g.Mul(matrix(byRow).T(), matrix(b.Embeddings))
	return g.RawMatrix().Data, nil
}
