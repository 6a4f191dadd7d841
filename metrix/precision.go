package metrix

// smoothPrecision is one minus the smoothed average precision (Brown, Xie, Kalogeiton, Zisserman, "Smooth-AP: Smoothing the
// Path Towards Large-Scale Image Retrieval", ECCV 2020):
//
//	1 - (1/|P|) SUM_p r+_p / r_p,    r_p = 1 + SUM_{x != p} sigma((s_x - s_p)/t)
//
// where sigma is the logistic function, r_p the rank of the positive p among all candidates and r+_p its rank among the
// positives. As in the authors' code, the anchor itself is one of its positives, with similarity 1. It costs P x N logistic
// functions.
func smoothPrecision(t float64) *Listwise {
	return &Listwise{Loss: func(n Neighbors) (value float64, nonzero int) {
		if n.Positives == 0 {
			return 0, 0
		}
		s := append([]float64{1}, n.S...) // the anchor itself comes first
		positives := s[:n.Positives+1]
		var ds []float64
		if n.DS != nil {
			ds = make([]float64, len(s))
		}
		share := 1 / float64(len(positives))
		value = 1
		for p := range positives {
			rank, positiveRank := smoothRank(s, p, t), smoothRank(positives, p, t)
			value -= share * positiveRank / rank
			if ds != nil {
				rankSlope(ds, s, p, t, share*positiveRank/(rank*rank))
				rankSlope(ds[:len(positives)], positives, p, t, -share/rank)
			}
		}
		for i := range n.DS {
			n.DS[i] += ds[i+1]
		}
		return value, 1
	}}
}
