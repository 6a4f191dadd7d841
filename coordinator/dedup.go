package coordinator

import "github.com/metrixml/metrix/coordinator/api"

// seen remembers the answers to the last maxRemember commands by id, oldest forgotten first. It is
// part of the state: a command repeated after a change of leader, a restart or a snapshot is known.
// A client repeats a command for seconds, in which a group takes far fewer commands.
type seen struct {
	order   []answer // oldest first
	answers map[string]*api.Error
}

// answer is what a command was told; Err is nil if it was carried out.
type answer struct {
	ID  string     `json:"id"`
	Err *api.Error `json:"err,omitempty"`
}

func (s *seen) answer(id string) (*api.Error, bool) {
	err, ok := s.answers[id]
	return err, ok
}

func (s *seen) remember(id string, err *api.Error) {
	if s.answers == nil {
		s.answers = make(map[string]*api.Error)
	}
	s.answers[id] = err
	s.order = append(s.order, answer{ID: id, Err: err})
	if len(s.order) > maxRemember {
		delete(s.answers, s.order[0].ID)
		s.order = s.order[1:]
	}
}
