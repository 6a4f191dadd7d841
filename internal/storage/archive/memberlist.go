package archive

import (
	"cmp"
	"errors"
	"io"
	"path"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"github.com/metrixml/metrix/internal/storage/record"
)

// memberList lists the members of an archive in their stored order. It needs 24 bytes per member besides the text, and holds
// no pointer per member, so that millions of members cost the garbage collector nothing. The method contents makes it searchable.
type memberList struct {
	text    strings.Builder // text has the name of each member, followed by its content or its error; see kind.
	entries []entry
}

// entry is the packed form of one member of a memberList.
type entry struct {
	nameOffset int    // nameOffset is the offset of the name in the list's text.
	at         int64  // at is the offset of the content in the archive, for the kind inArchive.
	size       int32  // size is the length of the content in the archive, or else of the text that follows the name.
	nameLength uint16 // nameLength is the length of the name.
	kind       kind
}

// kind says where the content of a member is.
type kind uint8

const (
	inText    kind = iota // The content follows the name in the list's text.
	inArchive             // The content lies in the archive's file, and the text has only the name.
	faulty                // The text says why the member cannot be read.
)

// memberInfo is the unpacked form of one member of a memberList.
type memberInfo struct {
	name     string
	kind     kind
	text     string // text is the content for inText, the reason for faulty, and empty for inArchive.
	at, size int64  // at and size are as in entry.
}

// faultyMember returns a member that cannot be read, for the given reason. It has no name yet.
func faultyMember(why error) memberInfo { return memberInfo{kind: faulty, text: why.Error()} }

// add appends a member. It cuts an overlong name to maxName+1 bytes. That length fits an entry, and is still too long, so the method
// contents refuses the name later.
func (l *memberList) add(m memberInfo) {
	name := m.name[:min(len(m.name), maxName+1)]
	if m.kind != inArchive {
		m.size = int64(len(m.text))
	}
	l.entries = append(l.entries, entry{nameOffset: l.text.Len(), at: m.at, size: int32(m.size), nameLength: uint16(len(name)), kind: m.kind})
	l.text.WriteString(name)
	l.text.WriteString(m.text)
}

// name returns the name of member i, without copying it.
func (l *memberList) name(i int) string {
	e := l.entries[i]
	return l.text.String()[e.nameOffset:][:e.nameLength]
}

// get unpacks member i. Its texts share the list's memory.
func (l *memberList) get(i int) memberInfo {
	e := l.entries[i]
	m := memberInfo{name: l.name(i), kind: e.kind, at: e.at, size: int64(e.size)}
	if e.kind != inArchive {
		m.text = l.text.String()[e.nameOffset+len(m.name):][:e.size]
	}
	return m
}

// opener returns the function that opens the member, and gives its size. archive is nil if only a stored list of the archive's members
// is available. A member whose content is not in that list then fails with ErrDamaged, as a faulty one does.
func (m memberInfo) opener(archive io.ReaderAt) opener {
	return func() (io.ReadCloser, int64, error) {
		switch {
		case m.kind == inText:
			return io.NopCloser(strings.NewReader(m.text)), m.size, nil
		case m.kind == inArchive && archive != nil:
			return io.NopCloser(io.NewSectionReader(archive, m.at, m.size)), m.size, nil
		}
		return nil, 0, damagedError{errors.New(cmp.Or(m.text, "the listing lacks its content"))}
	}
}

// encode writes the list in the form that decodeMembers reads.
func (l *memberList) encode(w *record.Writer) {
	w.Int(len(l.entries))
	for i := range l.entries {
		m := l.get(i)
		w.Text(m.name)
		w.Text(m.text)
		w.Int(int(m.kind))
		if m.kind == inArchive {
			w.Int64(m.at)
			w.Int64(m.size)
		}
	}
}

// decodeMembers reads what encode has written. The caller must check r for errors.
func decodeMembers(r *record.Reader) *memberList {
	// A damaged count must not cause a huge allocation, so room for at most this many entries is made in advance.
	const maxPreallocated = 1 << 16
	count := r.UpTo(maxRows) // UpTo reads a number, and records an error if it is negative or above the limit.
	l := &memberList{entries: make([]entry, 0, min(count, maxPreallocated))}
	for len(l.entries) < count && r.OK() {
		m := memberInfo{name: r.Text(), text: r.Text(), kind: kind(r.UpTo(int(faulty)))}
		if m.kind == inArchive {
			m.at = r.Int64()
			m.size = int64(r.UpTo(MaxBytes))
		}
		l.add(m)
	}
	return l
}

// contents checks the names, and returns the members as a folder. archive may be nil, as in memberInfo.opener.
//
// It builds the folder in two forms. The first is a map of the type members, and is built to check the names: its add refuses those
// that are too long, repeated or outside the archive. The second is a sortedMembers, which needs less memory. It is the result,
// unless a name is not UTF-8 or not a clean path, such as ./a.jpg. Then the map is returned.
func (l *memberList) contents(archive io.ReaderAt) (contents, error) {
	byName := newMembers()
	sorted := &sortedMembers{list: l, archive: archive, order: make([]int32, len(l.entries))}
	namesAreClean := true
	for i := range l.entries {
		m := l.get(i)
		if err := byName.add(m.name, m.size, m.opener(archive)); err != nil {
			return nil, err
		}
		namesAreClean = namesAreClean && utf8.ValidString(m.name) && path.Clean(m.name) == m.name
		sorted.order[i] = int32(i)
	}
	if !namesAreClean {
		return byName, nil
	}
	slices.SortFunc(sorted.order, func(a, b int32) int { return strings.Compare(l.name(int(a)), l.name(int(b))) })
	return sorted, nil
}

// sortedMembers finds the members of a list by binary search. It needs names with only one spelling: clean paths in valid UTF-8.
// Unlike the type members, it keeps no object per member.
type sortedMembers struct {
	list    *memberList
	archive io.ReaderAt
	order   []int32 // order has the indices into the list, sorted by name.
}

// name returns the name of the member at index k of order.
func (s *sortedMembers) name(k int) string { return s.list.name(int(s.order[k])) }

// search returns the index in order of the first member whose name does not sort before name.
func (s *sortedMembers) search(name string) int {
	return sort.Search(len(s.order), func(k int) bool { return s.name(k) >= name })
}

// pastSlash is the character after the slash, so folder+pastSlash sorts after every path in the folder.
const pastSlash = "0"

// find returns the file or the folder with a name, or nil if there is none. A folder exists if a member lies in it, and lists its
// children only when it is asked to. The name "." is the root.
func (s *sortedMembers) find(name string) *member {
	k := s.search(name)
	if k < len(s.order) && s.name(k) == name {
		return s.file(k)
	}
	if name == "." {
		return &member{path: name, list: func() []*member { return s.children("", 0, len(s.order)) }}
	}
	first, end := s.search(name+"/"), s.search(name+pastSlash) // order[first:end] are the members below the folder.
	if first == end {
		return nil
	}
	return &member{path: name, list: func() []*member { return s.children(name+"/", first, end) }}
}

// file returns the member at index k of order.
func (s *sortedMembers) file(k int) *member {
	m := s.list.get(int(s.order[k]))
	return &member{path: m.name, size: m.size, open: m.opener(s.archive)}
}

// children returns the files and folders directly in a folder. prefix is the folder's path with a final slash, or "" for the root, and
// order[first:end] are the members below it. A subfolder in the result has only its path; find gives one that can be listed.
func (s *sortedMembers) children(prefix string, first, end int) (all []*member) {
	for k := first; k < end; {
		folder, _, deeper := strings.Cut(s.name(k)[len(prefix):], "/")
		// A subfolder is listed once, and the search then skips all that lies in it.
		if deeper {
			all = append(all, &member{path: prefix + folder})
			k = s.search(prefix + folder + pastSlash)
		} else {
			all = append(all, s.file(k))
			k++
		}
	}
	return all
}
