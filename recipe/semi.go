package recipe

import "github.com/metrixml/metrix/internal/semi"

// Semi is semi-supervised training (docs/concepts/semi.md): unlabelled images are added to each batch. They are a table's
// rows without a label, or training images whose labels are hidden.
type Semi struct {
	Labelled   float64 // fraction of the training images that keep their label; 1 for ordinary training
	Least      int     // minimum number of labelled images of a class that has any
	Unlabelled int     // number of unlabelled images added to each batch: a table's rows without a label, or those of semi.labelled if that is below 1; must be divisible by batch.shards
	Weight     float64 // weight of the loss of the mined triplets; the supervised loss has weight 1
	Neighbors  int     // number of nearest neighbours in the graph that propagates affinities
	Damping    float64 // how far affinities are propagated (gamma in docs/concepts/semi.md)
	Form       string  // loss of the mined triplets
	Margin     float64 // margin of the triplet loss
	Angle      float64 // angle of the angular loss in degrees
	Signed     string  // whether to use only triplets with a positive affinity to the positive and a negative one to the negative
	Orthogonal string  // whether to keep the weights of the embedding layer orthonormal
}

func (s *Semi) fields() []field {
	c := semi.DefaultConfig()
	return []field{
		numberField("labelled", &s.Labelled, 1e-6, 1).initially(1),
		intField("least", &s.Least, 1, 4096).initially(2),
		intField("unlabelled", &s.Unlabelled, 0, maxBatchSize),
		numberField("weight", &s.Weight, 0, 1000).initially(1),
		intField("neighbors", &s.Neighbors, 2, 4096).initially(c.Neighbors),
		belowOneField("damping", &s.Damping).initially(c.Damping),
		choice("form", &s.Form, semi.Margin, semi.Angular).initially(c.Form),
		numberField("margin", &s.Margin, 0, 2).initially(c.Margin),
		numberField("angle", &s.Angle, 1, 89).initially(c.Angle),
		choice("signed", &s.Signed, "no", "yes"),
		choice("orthogonal", &s.Orthogonal, "no", "yes"),
	}
}

// Config returns the settings of the loss of mined triplets, in the form that package semi takes.
func (s *Semi) Config() semi.Config {
	return semi.Config{
		Neighbors: s.Neighbors, Damping: s.Damping, Form: s.Form, Angle: s.Angle, Margin: s.Margin, Signed: s.Signed == "yes",
	}
}

func semiIsPossible(r *Recipe) *problem {
	s, n := r.Semi, r.Semi.Unlabelled
	switch {
	case n == 0:
	case s.Labelled == 1 && r.KeepsFeatures():
		return refuse("semi.unlabelled model.features", "semi.unlabelled is %d; rows without a label have no cached features, so train the backbone, as the recipe finetune does", n)
	case n%r.Batch.Shards != 0:
		return refuse("semi.unlabelled batch.shards", "semi.unlabelled is %d; batch.shards, which is %d, must divide it", n, r.Batch.Shards)
	case r.Mix.Level != "none" && r.Mix.Level != "embed":
		return refuse("semi.unlabelled mix.level",
			"semi.unlabelled is %d; it goes with mix.level none or embed, not %s, since unlabelled images are not mixup partners", n, r.Mix.Level)
	case r.Memory.Size > 0:
		return refuse("semi.unlabelled memory.size", "semi.unlabelled is %d; it conflicts with memory.size, which is %d", n, r.Memory.Size)
	}
	return nil
}
