package metrix

import "slices"

// LevelConfig is how examples are mixed at one level.
type LevelConfig struct {
	Weight  float64 // w, >= 0
	Alpha   float64 // lambda ~ Beta(Alpha, Alpha), > 0; 1 is uniform
	Pairs   string  // "positive_negative", "anchor_negative", "both" (one of the two, drawn per step or per class) or "same_class"
	Per     string  // "step", "class" or "pair": how often lambda is drawn
	Hardest int     // negatives per row that are mixed; 0 = all, but not at the input level
}

// MixConfig is a run's choice of mixing. Weight, Alpha, Pairs, Per and Hardest are as in LevelConfig. They hold at every level that
// has no settings of its own in Input, Feature or Embed.
type MixConfig struct {
	Level   string // "none", "input", "feature", "embed" or "random"
	Weight  float64
	Alpha   float64
	Pairs   string
	Per     string
	Hardest int

	// Input, Feature and Embed, where not nil, replace the five settings at their level.
	Input, Feature, Embed *LevelConfig
	// Memory also mixes with memory rows (Mix.Memory), at the embedding level.
	Memory bool
}

// PaperMix returns the settings of the paper's experiments at a level: w = 0.4, one lambda from Beta(2, 2) and one of both pair types
// for each step. Images are mixed with their hardest negative, feature maps and embeddings with all negatives.
func PaperMix(level string) MixConfig {
	c := MixConfig{Level: level, Weight: 0.4, Alpha: 2, Pairs: "both", Per: "step"}
	switch level {
	case LevelInput:
		c.Hardest = 1
	case LevelRandom:
		input := PaperMix(LevelInput).At(LevelInput)
		c.Input = &input
	}
	return c
}

// At returns the settings that hold at a level.
func (c MixConfig) At(level string) LevelConfig {
	own := map[string]*LevelConfig{LevelInput: c.Input, LevelFeature: c.Feature, LevelEmbed: c.Embed}[level]
	if own != nil {
		return *own
	}
	return LevelConfig{Weight: c.Weight, Alpha: c.Alpha, Pairs: c.Pairs, Per: c.Per, Hardest: c.Hardest}
}

// levels returns the levels from which LevelRandom draws, in the order of the draw.
func levels() []string { return []string{LevelInput, LevelFeature, LevelEmbed} }

// levels returns the levels at which c may mix.
func (c MixConfig) levels() []string {
	if c.Level == LevelRandom {
		return levels()
	}
	if slices.Contains(levels(), c.Level) {
		return []string{c.Level}
	}
	return nil
}
