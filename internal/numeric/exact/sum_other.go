//go:build !amd64

package exact

// largest and the functions below have no assembly here. They are the plain Go loops of sum.go and exact.go.
func largest(x []float32) uint32 { return largestPlain(x) }

func add(acc []int64, x []float32, c float32, _ uint32) { addPlain(acc, x, c) }

func addAndMeasure(acc []int64, x []float32) (largest uint32) { return addInTwoPasses(acc, x) }

func short(dst []byte, x []float32, scale float32) { shortPlain(dst, x, scale) }

func toFloat32(dst []float32, acc []int64) (largest uint32) { return toFloat32Plain(dst, acc) }

func addIntegers(dst, src []int64) { addIntegersPlain(dst, src) }
