package product

// Kind is a super class: a name for people and how its products are laid out.
type Kind struct {
	Name string
	draw func(*design)
}

// Kinds returns the super classes. Their order is part of what a seed means.
func Kinds() []Kind {
	return []Kind{
		{"vase", vase}, {"mug", mug}, {"teapot", teapot}, {"lamp", lamp}, {"chair", chair},
		{"cabinet", cabinet}, {"bag", bag}, {"clock", clock}, {"car", car}, {"guitar", guitar},
		{"bottle", bottle}, {"shoe", shoe},
	}
}
