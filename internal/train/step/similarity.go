package step

import (
	"gonum.org/v1/gonum/floats"

	"github.com/metrixml/metrix/internal/numeric/classorder"
)

// similarityRows bounds the cost of meanSimilarity in large batches.
const similarityRows = 256

// meanSimilarity returns the mean cosine similarity between the embeddings of different classes, from a sample of rows that are evenly
// spaced in the order of the classes. It is near 1 if the model maps all images to one point, and 0 if there are no two classes.
//
// With the sum S of all unit rows and the sum S_c of each run of one class, the similarities add up to |S|^2 - SUM_c |S_c|^2.
func meanSimilarity(rows []float32, labels []int32, dim int) float64 {
	sum, classSum := make([]float64, dim), make([]float64, dim)
	var count, classCount, squares, withinClasses, pairsWithinClasses float64
	order := classorder.Of(labels)
	labels = classorder.Apply(order, labels)
	stride := (len(labels) + similarityRows - 1) / similarityRows
	for i := 0; i < len(labels); i += stride {
		for k, v := range rows[order.Row(i)*dim:][:dim] {
			sum[k] += float64(v)
			classSum[k] += float64(v)
			squares += float64(v) * float64(v)
		}
		count++
		classCount++
		lastOfClass := i+stride >= len(labels) || labels[i+stride] != labels[i]
		if lastOfClass {
			withinClasses += floats.Dot(classSum, classSum)
			pairsWithinClasses += classCount * classCount
			classCount = 0
			clear(classSum)
		}
	}
	pairs := count*count - pairsWithinClasses
	if pairs == 0 || squares == 0 {
		return 0
	}
	return (floats.Dot(sum, sum) - withinClasses) / pairs / (squares / count) // in half precision, norms are not quite 1
}
