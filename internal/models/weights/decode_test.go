package weights

import (
	"testing"

	"github.com/advancedclimatesystems/gonnx/onnx"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
)

// decoded is an ONNX file as a reader who knows only the standard sees it.
type decoded struct {
	ir, opset      int
	metadata       map[string]string
	nodes          []decodedNode
	tensors        map[string]decodedTensor
	inputs, output []port
}

type decodedNode struct {
	op, name        string
	inputs, outputs []string
	ints            map[string][]int
	floats          map[string]float32
}

type decodedTensor struct {
	dims   []int
	floats []float32
	ints   []int
}

// port is an input or output; the extent of free dimensions is -1.
type port struct {
	name string
	dims []int
}

func decode(t testing.TB, file []byte) decoded {
	t.Helper()
	var m onnx.ModelProto
	require.NoError(t, proto.Unmarshal(file, &m))
	require.Len(t, m.OpsetImport, 1)
	require.Empty(t, m.OpsetImport[0].Domain, "the standard domain has no name")
	d := decoded{ir: int(m.IrVersion), opset: int(m.OpsetImport[0].Version), metadata: map[string]string{}, tensors: map[string]decodedTensor{}}
	for _, e := range m.MetadataProps {
		d.metadata[e.Key] = e.Value
	}
	for _, n := range m.Graph.Node {
		d.nodes = append(d.nodes, decodeNode(t, n))
	}
	for _, x := range m.Graph.Initializer {
		require.NotContains(t, d.tensors, x.Name)
		one := decodedTensor{whole(x.Dims), x.FloatData, whole(x.Int64Data)}
		n := 1
		for _, e := range one.dims {
			n *= e
		}
		require.Equal(t, map[bool]int32{true: 1, false: 7}[one.ints == nil], x.DataType)
		require.Len(t, one.floats, n-len(one.ints))
		d.tensors[x.Name] = one
	}
	d.inputs, d.output = decodePorts(t, m.Graph.Input), decodePorts(t, m.Graph.Output)
	return d
}

func whole(values []int64) (out []int) {
	for _, v := range values {
		out = append(out, int(v))
	}
	return out
}

func decodeNode(t testing.TB, n *onnx.NodeProto) decodedNode {
	d := decodedNode{op: n.OpType, name: n.Name, inputs: n.Input, outputs: n.Output, ints: map[string][]int{}, floats: map[string]float32{}}
	for _, a := range n.Attribute {
		switch a.Type {
		case onnx.AttributeProto_FLOAT:
			d.floats[a.Name] = a.F
		case onnx.AttributeProto_INT:
			d.ints[a.Name] = []int{int(a.I)}
		case onnx.AttributeProto_INTS:
			d.ints[a.Name] = whole(a.Ints)
		default:
			require.Fail(t, "an attribute of an unknown type")
		}
	}
	return d
}

func decodePorts(t testing.TB, list []*onnx.ValueInfoProto) (out []port) {
	for _, p := range list {
		tensor := p.Type.GetTensorType()
		require.Equal(t, int32(onnx.TensorProto_FLOAT), tensor.ElemType)
		d := port{name: p.Name}
		for _, dim := range tensor.Shape.Dim {
			if dim.GetDimParam() != "" {
				d.dims = append(d.dims, -1)
				continue
			}
			d.dims = append(d.dims, int(dim.GetDimValue()))
		}
		out = append(out, d)
	}
	return out
}
