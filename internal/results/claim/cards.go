package claim

// Cards are the GPUs of a task or a worker, if the driver has a UUID for each.
type Cards struct {
	UUIDs []string `json:"uuids"`          // of those that it sees, in its order
	Takes []int    `json:"takes"`          // among these, worker by worker
	Busy  []int    `json:"busy,omitempty"` // among these, those that its only worker would pass over for a free one

	Rank     int  `json:"rank,omitempty"`     // of the task
	OnNode   int  `json:"on_node,omitempty"`  // GPUs that the launcher gives all tasks of the node; 0 if it does not say
	Flexible bool `json:"flexible,omitempty"` // neither the user nor the launcher has said how many it takes
	Joined   bool `json:"joined,omitempty"`   // it gives all that it takes to one worker
	Settled  bool `json:"settled,omitempty"`  // Takes does not change any more
}
