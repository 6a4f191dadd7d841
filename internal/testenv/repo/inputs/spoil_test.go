package inputs

import (
	"fmt"
	"math"
	"os"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Run(m)) }

// unknown replaces a string. Unless the field is free text, it must be refused.
const unknown = "unknown"

// field is an argument, or a part of one.
type field struct {
	path  string
	value reflect.Value
}

// fields lists the exported fields below v. It follows no pointer, and enters no struct that a constructor has made.
func fields(path string, v reflect.Value) (all []field) {
	switch {
	case v.Kind() == reflect.Array:
		for i := range v.Len() {
			all = append(all, fields(fmt.Sprint(path, ".", i), v.Index(i))...)
		}
	case v.Kind() == reflect.Struct && v.Type().Name() != "Form":
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() {
				all = append(all, fields(path+"."+f.Name, v.Field(i))...)
			}
		}
	default:
		all = append(all, field{path, v})
	}
	return all
}

// spoilt returns wrong values for v: zero, out of range, off by one, or too short.
func spoilt(v reflect.Value) []reflect.Value {
	all := []reflect.Value{reflect.Zero(v.Type())}
	add := func(values ...any) {
		for _, x := range values {
			all = append(all, reflect.ValueOf(x).Convert(v.Type()))
		}
	}
	switch {
	case v.CanInt():
		add(-1, v.Int()+1)
	case v.CanFloat():
		add(-1.0, 1.0, math.NaN(), math.Inf(1))
	case v.Kind() == reflect.String:
		add(unknown)
	case v.Kind() == reflect.Slice && v.Len() > 0:
		all = append(all, v.Slice3(0, v.Len()-1, v.Len()-1))
	}
	return all
}

// trial tests one entry point.
type trial func(t *testing.T)

// spoiling calls an entry point with its valid arguments, and then with each field spoilt in turn. freeText has the paths of the
// strings that may be anything.
func spoiling[A any](valid func() A, call func(A) ([]float32, error), freeText ...string) trial {
	return func(t *testing.T) {
		_, err := call(valid())
		require.NoError(t, err, "the valid arguments")
		sample := valid()
		for i, f := range fields("", reflect.ValueOf(&sample).Elem()) {
			for _, wrong := range spoilt(f.value) {
				if reflect.DeepEqual(wrong.Interface(), f.value.Interface()) {
					continue
				}
				args := valid()
				fields("", reflect.ValueOf(&args).Elem())[i].value.Set(wrong)
				what := fmt.Sprintf("%s = %.40s", f.path, fmt.Sprint(wrong))
				var result []float32
				if !assert.NotPanics(t, func() { result, err = call(args) }, what) || err != nil {
					continue
				}
				assert.False(t, slices.ContainsFunc(result, func(x float32) bool { return x-x != 0 }), "%s gives NaN or an infinity", what)
				isUnknown := wrong.Kind() == reflect.String && wrong.String() == unknown
				assert.False(t, isUnknown && !slices.Contains(freeText, f.path), "%s is accepted", what)
			}
		}
	}
}

// wave returns n different values.
func wave(n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(math.Sin(float64(1 + i*i)))
	}
	return x
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
