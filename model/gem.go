package model

// GeM is the generalised mean of each channel (Radenović, Tolias, Chum 2018): C x H x W to C. With v = max(x, GeMEps) it is
//
//	(mean v^p)^(1/p)
//
// and p is trained: it is the only value of the parameter "pool.p", and 3 at first.
type GeM struct{ P Ref }

// GeMEps is the lower bound to which GeM clamps its inputs. Smaller inputs get no gradient.
const GeMEps = 1e-6

// Output implements Layer.
func (*GeM) Output(in Shape) Shape { return Shape{in.C, 1, 1} }

func (g *GeM) assemble(b *builder, _ Shape) error {
	g.P = b.param("pool.p", Three, noDecay, 1)
	return nil
}
