package xla

// triplets is the margin loss over triplets of an anchor, see package metrix.
func triplets(c map[string]float64) form {
	distance := terms.distance
	if c["cosine"] != 0 {
		distance = func(t terms, s tensor) (d, slope tensor) { return t.do("negate", s), t.number(s, -1) }
	}
	// margins are d(a,p) - d(a,n) + m of [anchors][positives][candidates], and which of them are triplets that count.
	margins := func(t terms) (x, kept tensor, toTerms back) {
		own, all, toOwn := t.own()
		near, byNear := distance(t, own)
		far, byFar := distance(t, t.s)
		others := t.do("subtract", t.member, t.label)
		positive, negative := t.compare("GE", t.at, t.fill(t.at, "0")), t.compare("GT", others, t.number(others, 0))
		if c["hard"] != 0 { // the farthest positive with the nearest negative
			positive = t.do("and", positive, t.first(t.do("select", positive, t.do("negate", own), t.lowest(own))))
			negative = t.do("and", negative, t.first(t.do("select", negative, t.s, t.lowest(t.s))))
		}
		kept = t.do("and", t.spread(positive, all, 0, 1), t.spread(negative, all, 0, 2))
		gap := t.do("subtract", t.spread(far, all, 0, 2), t.spread(near, all, 0, 1))
		margin := t.number(gap, c["margin"])
		if c["hard"] == 0 && c["semihard"] != 0 { // farther than the positive, but by no more than the margin
			kept = t.do("and", kept, t.do("and", t.compare("GT", gap, t.number(gap, 0)), t.compare("LE", gap, margin)))
		}
		return t.do("subtract", margin, gap), kept, func(dx tensor) tensor {
			toNear := t.do("multiply", t.sum(dx, 2), byNear)
			return t.do("subtract", toOwn(toNear), t.do("multiply", t.sum(dx, 1), byFar))
		}
	}
	return form{
		lists: true,
		formula: func(t terms, factors [2]tensor) (tensor, back) {
			x, kept, toTerms := margins(t)
			zero := t.number(x, 0)
			y, slope := t.do("maximum", x, zero), t.as("f32", t.compare("GT", x, zero))
			if c["smooth"] != 0 {
				y, slope = t.softplus(x), t.do("logistic", x)
			}
			return t.do("multiply", t.total(t.do("select", kept, y, zero)), factors[0]), func(d tensor) tensor {
				d = t.spread(t.as("f32", t.do("multiply", d, factors[0])), x, 0)
				return toTerms(t.do("select", kept, t.do("multiply", d, slope), zero))
			}
		},
		above: func(t terms) (positive, negative tensor) {
			x, kept, _ := margins(t)
			above := t.compare("GT", x, t.number(x, 0))
			if c["smooth"] != 0 {
				above = t.softplusAbove(x)
			}
			return t.do("and", kept, above), t.fill(kept, "false")
		},
	}
}
