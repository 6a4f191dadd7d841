package allreduce

import "encoding/binary"

// note is what travels below instead of a frame, little-endian.
type note struct {
	Magic uint32
	Kind  noteKind
	Token token
	Place place
	Slot  uint64   // of the lane: how many there are, or the one of a chunk; in noteListening, how many connections are awaited
	Bytes uint64   // of a slot, or of the frame that lies in it
	Host  [16]byte // IP address of the sender; zero if it has no links
	Port  uint32   // in an offer: how many connections the sender would open
}

type noteKind uint32

const (
	noteOffer     noteKind = 1 + iota // the lane with this token and these slots is at this place
	noteAnswer                        // the lane with this token is open
	noteChunk                         // a frame lies in a slot
	noteListening                     // who offered this token can connect to this address
	noteFollow                        // all that follows comes through the link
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

// decodeNote tells a note from a ring's frame, which begins otherwise.
func decodeNote(b []byte) (n note, ok bool) {
	if len(b) != noteBytes {
		return note{}, false
	}
	_, err := binary.Decode(b, binary.LittleEndian, &n)
	return n, err == nil && n.Magic == noteMagic
}

// isHello reports whether a ring's frame is of kindHello.
func isHello(frame []byte) bool { return len(frame) > 5 && kind(frame[5]) == kindHello }
