package product

// Kind is a super class: a name, and the function that lays out the parts of its products.
type Kind struct {
	Name string
	draw func(*design)
}

// Kinds returns the super classes. Changing their order would change the images of a seed.
func Kinds() []Kind {
	return []Kind{
		{"vase", vase}, {"mug", mug}, {"teapot", teapot}, {"lamp", lamp}, {"chair", chair},
		{"cabinet", cabinet}, {"bag", bag}, {"clock", clock}, {"car", car}, {"guitar", guitar},
		{"bottle", bottle}, {"shoe", shoe},
	}
}
