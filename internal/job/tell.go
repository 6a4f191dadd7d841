package job

import (
	"slices"

	"github.com/metrixml/metrix/internal/message/event"
)

// send sends an event like e for each text that is not empty.
func (q Request) send(e event.Event, texts ...string) { q.Events.Send(e.Each(texts...)...) }

// advise sends warnings. The remedy is empty if their texts say what to do.
func (p *preparation) advise(remedy string, texts ...string) {
	e := event.Advice("")
	e.Remedy = remedy
	p.send(e, texts...)
}

// tellOfData says how the dataset was read. A terminal shows all of that, since only the user knows whether it was meant so.
func (p *preparation) tellOfData() {
	if p.Split == nil { // the dataset is out of reach
		return
	}
	set := p.Split.Described()
	// The notes are told apart by where they come from. choices remain without the unreadable files and folders, so they only say how
	// the dataset was read. The set's other notes concern those files. doubts are marked as uncertain, and become warnings.
	readable := *set
	readable.Unread = nil
	readable.Denied = nil
	choices, ofSet := readable.Notes(), set.Notes()
	doubts := set.NotesWith(event.Uncertain)
	remark := event.Note("")
	remark.Topic = "data"
	for _, text := range p.Split.Notes() {
		switch {
		case slices.Contains(doubts, text):
			p.advise("", text)
		case slices.Contains(choices, text):
			p.send(remark, text)
		case slices.Contains(ofSet, text):
			p.advise("To use these images, make them readable as JPEG or PNG.", text)
		default:
			p.advise("", text)
		}
	}
	p.advise("Convert them to 8-bit images.", p.Images.Faint())
	p.send(remark, p.Split.ChangesSinceParent())
}
