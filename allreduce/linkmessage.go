package allreduce

import "encoding/binary"

// note is a control message of directTransport. It travels over the underlying transport in place of a frame, little-endian.
// Notes set up the direct paths between two ranks. A lane is memory that two ranks of one machine share, with a slot for each
// frame. A link is the TCP connections between ranks on different machines. The token is the random value that identifies an offer.
type note struct {
	Magic uint32
	Kind  noteKind
	Token token
	Place place
	Slot  uint64   // noteOffer: number of slots; noteChunk: index of the slot; noteListening: number of connections expected
	Bytes uint64   // noteOffer: size of a slot; noteChunk: size of the frame in the slot
	Host  [16]byte // IP address of the sender; zero if it has no links
	Port  uint32   // noteListening: TCP port; noteOffer: number of connections that the sender would open
}

// offeredConnections is the number of connections that the sender of a noteOffer would open.
func (n note) offeredConnections() uint64 { return uint64(n.Port) }

// expectedConnections is the number of connections that the sender of a noteListening waits for.
func (n note) expectedConnections() uint64 { return n.Slot }

type noteKind uint32

const (
	noteOffer     noteKind = 1 + iota // the lane with this token and these slots is at this place
	noteAnswer                        // the lane with this token is open
	noteChunk                         // a frame lies in a slot
	noteListening                     // the rank that offered this token can connect to this address
	noteFollow                        // all later frames come through the link
)

const (
	noteMagic = 0x4e4c584d // "MXLN"
	noteBytes = 68
)

func (n note) encode() []byte {
	n.Magic = noteMagic
	b, _ := binary.Append(nil, binary.LittleEndian, n) // fails only for types of varying size
	return b
}

// decodeNote decodes b if it is a note. ok is false for a ring's frame, which begins with another magic number.
func decodeNote(b []byte) (n note, ok bool) {
	if len(b) != noteBytes {
		return note{}, false
	}
	_, err := binary.Decode(b, binary.LittleEndian, &n)
	return n, err == nil && n.Magic == noteMagic
}

// isHello reports whether a ring's frame is of kindHello.
func isHello(frame []byte) bool {
	return len(frame) > kindOffset && kind(frame[kindOffset]) == kindHello
}
