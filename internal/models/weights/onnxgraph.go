package weights

import (
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/advancedclimatesystems/gonnx/onnx"
	"google.golang.org/protobuf/proto"

	"github.com/metrixml/metrix/model"
)

const (
	irVersion = 8  // version of the ONNX file format
	onnxOpset = 17 // version of ONNX's set of operators
	// maxProtoBytes is the longest message that protobuf's readers take.
	maxProtoBytes = math.MaxInt32
)

// graph is an ONNX graph under construction. onnx.go translates the layers of a network with its methods. In ONNX, a node refers to
// its inputs by name. So each method that adds something returns the name by which later nodes take it as an input.
type graph struct {
	network         *model.Network
	params, buffers []float32           // the network's parameters and running statistics, each as one flat array
	nodes           []*onnx.NodeProto   // the operations, in the order of their execution
	tensors         []*onnx.TensorProto // the constants, which ONNX calls initializers
	hasConstant     map[string]bool     // names of the float constants that have been added
	hasChannelsLast map[string]bool     // by name, the feature maps that are N x H x W x C, and not N x C x H x W
	paddings        int                 // number of model.Pad layers so far; it numbers the poolings of inner blocks (poolName)
}

// node adds an operation and returns the name of its output. If name is empty, the node gets a numbered name.
func (g *graph) node(op, name string, inputs []string, attributes ...*onnx.AttributeProto) string {
	if name == "" {
		name = fmt.Sprintf("%s_%d", op, len(g.nodes))
	}
	g.nodes = append(g.nodes, &onnx.NodeProto{OpType: op, Name: name, Input: inputs, Output: []string{name + "_out"}, Attribute: attributes})
	return name + "_out"
}

// floatAttribute, intAttribute and intsAttribute return a named attribute of a node, such as the strides of a convolution.
func floatAttribute(name string, v float32) *onnx.AttributeProto {
	return &onnx.AttributeProto{Name: name, Type: onnx.AttributeProto_FLOAT, F: v}
}

func intAttribute(name string, v int64) *onnx.AttributeProto {
	return &onnx.AttributeProto{Name: name, Type: onnx.AttributeProto_INT, I: v}
}

func intsAttribute(name string, v ...int) *onnx.AttributeProto {
	return &onnx.AttributeProto{Name: name, Type: onnx.AttributeProto_INTS, Ints: int64s(v)}
}

func int64s(values []int) []int64 {
	out := make([]int64, len(values))
	for i, v := range values {
		out[i] = int64(v)
	}
	return out
}

// param adds a parameter as a constant, and returns its name. ref is its index in Network.Params. dims, if given, replace the
// parameter's shape.
func (g *graph) param(ref model.Ref, dims ...int) string {
	p := g.network.Params[ref]
	if len(dims) == 0 {
		dims = p.Shape
	}
	return g.floatConstant(p.Name, p.Slice(g.params), dims...)
}

// buffer adds a running statistic as a constant, and returns its name.
func (g *graph) buffer(ref model.Ref) string {
	b := g.network.Buffers[ref]
	return g.floatConstant(b.Name, b.Slice(g.buffers), b.Shape...)
}

// floatConstant adds a constant of float32 values, unless one of that name exists, and returns its name. data is not copied, and so
// must stay unchanged until the graph is written.
func (g *graph) floatConstant(name string, data []float32, dims ...int) string {
	if !g.hasConstant[name] {
		g.hasConstant[name] = true
		g.tensors = append(g.tensors, &onnx.TensorProto{Name: name, Dims: int64s(dims), DataType: int32(onnx.TensorProto_FLOAT), FloatData: data})
	}
	return name
}

// intConstant adds a vector of integers as a constant, and returns its name. Unlike floatConstant, it does not look for one of that
// name, so the name must be new.
func (g *graph) intConstant(name string, data ...int) string {
	g.tensors = append(g.tensors, &onnx.TensorProto{Name: name, Dims: []int64{int64(len(data))}, DataType: int32(onnx.TensorProto_INT64), Int64Data: int64s(data)})
	return name
}

// batchedValue describes an input or output of the graph: a variable batch dimension, followed by extents. The result is a list
// of one, since the graph has a single input and a single output.
func batchedValue(name string, extents ...int) []*onnx.ValueInfoProto {
	shape := &onnx.TensorShapeProto{Dim: []*onnx.TensorShapeProto_Dimension{{Value: &onnx.TensorShapeProto_Dimension_DimParam{DimParam: "N"}}}}
	for _, d := range int64s(extents) {
		shape.Dim = append(shape.Dim, &onnx.TensorShapeProto_Dimension{Value: &onnx.TensorShapeProto_Dimension_DimValue{DimValue: d}})
	}
	tensor := &onnx.TypeProto_Tensor{ElemType: int32(onnx.TensorProto_FLOAT), Shape: shape}
	return []*onnx.ValueInfoProto{{Name: name, Type: &onnx.TypeProto{Value: &onnx.TypeProto_TensorType{TensorType: tensor}}}}
}

// write writes the ONNX file. Its input is a batch of images, and its output is their embeddings. The metadata are stored in the order
// of their keys.
func (g *graph) write(w io.Writer, metadata map[string]string) error {
	in := g.network.Input
	file := &onnx.ModelProto{
		IrVersion: irVersion, ProducerName: "metrix", OpsetImport: []*onnx.OperatorSetIdProto{{Version: onnxOpset}},
		Graph: &onnx.GraphProto{
			Name: g.network.Name, Node: g.nodes, Initializer: g.tensors,
			Input: batchedValue(inputName, in.C, in.H, in.W), Output: batchedValue(outputName, g.network.Dim),
		},
	}
	for _, key := range slices.Sorted(maps.Keys(metadata)) {
		file.MetadataProps = append(file.MetadataProps, &onnx.StringStringEntryProto{Key: key, Value: metadata[key]})
	}
	if size := proto.Size(file); size > maxProtoBytes {
		return fmt.Errorf("the model has %d bytes; an ONNX file holds at most %d: use safetensors", size, maxProtoBytes)
	}
	b, err := proto.Marshal(file)
	if err != nil {
		return err
	}
	_, err = w.Write(b)
	return err
}
