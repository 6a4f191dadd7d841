package history

// Side is the largest width and height of a tile in a sheet, in pixels.
const Side = 128

// Neighbours are sample queries of an evaluation with their nearest neighbours.
type Neighbours struct {
	Step   int64   `json:"step"`
	Sheet  []byte  `json:"sheet"` // a JPEG with a row of tiles for each query: the query, then its neighbours
	Width  int     `json:"width"` // Width and Height are the sheet's size in pixels
	Height int     `json:"height"`
	Side   int     `json:"side"` // side of a tile in the sheet; less than the constant Side if the images are smaller
	Rows   []Query `json:"rows"`
	Map    Map     `json:"map"`
}

// Map shows where images of some classes lie, on the plane in which they differ most.
type Map struct {
	Classes []string `json:"classes"`
	Dots    []Dot    `json:"dots"`
}

// Dot is an image on the Map. X and Y are from 0 to 1.
type Dot struct {
	Class int     `json:"class"` // index in Map.Classes
	X     float64 `json:"x"`
	Y     float64 `json:"y"`
}

// Query is a test image.
type Query struct {
	Class string  `json:"class"`
	Worst bool    `json:"worst"` // chosen as one of the queries on which the network does worst
	Near  []Match `json:"near"`  // nearest first
}

// Match is a neighbour of a query.
type Match struct {
	Class      string  `json:"class"`
	Same       bool    `json:"same"`       // the neighbour is of the query's class
	Similarity float32 `json:"similarity"` // cosine of the angle between the embeddings
}
