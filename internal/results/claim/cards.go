package claim

// Cards describes the GPUs of a task or a worker. It exists only if the driver has a UUID for each GPU. A task is a process that
// a launcher such as srun has started, and that supervises workers. Tasks read each other's Cards to divide the GPUs of a node.
type Cards struct {
	UUIDs []string `json:"uuids"`          // the GPUs that the task sees, in its order
	Takes []int    `json:"takes"`          // indices in UUIDs of the GPUs that it takes, worker by worker
	Busy  []int    `json:"busy,omitempty"` // indices in UUIDs of the GPUs that its only worker would skip for a free one

	Rank     int  `json:"rank,omitempty"`     // the task's rank
	OnNode   int  `json:"on_node,omitempty"`  // number of GPUs that the launcher gives all tasks of the node; 0 if unknown
	Flexible bool `json:"flexible,omitempty"` // neither the user nor the launcher has said how many GPUs the task takes
	Joined   bool `json:"joined,omitempty"`   // the task gives all its GPUs to one worker
	Settled  bool `json:"settled,omitempty"`  // Takes does not change any more
}
