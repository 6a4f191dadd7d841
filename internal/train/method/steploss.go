package method

import (
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/recipe"
)

// setLoss gives the steps all terms of a recipe's loss.
func setLoss(c *step.Config, r *recipe.Recipe, train *dataset.Split) error {
	first, err := r.Loss.NewForm()
	if err != nil {
		return err
	}
	c.Loss = fitToClasses(first, train)
	c.LossWeight = r.Loss.Weight
	for _, t := range r.Loss.Terms() {
		form, err := t.NewForm()
		if err != nil {
			return err
		}
		waits := t.Memory == "wait"
		c.Terms = append(c.Terms, step.Term{Form: fitToClasses(form, train), Weight: t.Weight, BatchOnly: waits || t.Memory == "no", Waits: waits})
	}
	return nil
}

// fitToClasses returns a loss form that is adapted to the sizes of the training classes, if the loss depends on them.
func fitToClasses(f metrix.Form, train *dataset.Split) metrix.Form {
	// Float32 lets arcface and cosface compute their softmax in single precision, which is faster.
	f.Float32 = true
	if f.Fit != nil {
		var images []int // number of images of each class
		for _, class := range train.ByClass() {
			images = append(images, len(class))
		}
		f.Fit(images)
	}
	return f
}
