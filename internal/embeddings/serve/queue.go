package serve

import "context"

// queue answers requests in batches: the requests that arrive while a batch is computed form the next batch. So a single
// request waits for no others, and many cost little more than one.
type queue[Q, A any] struct {
	waiting  chan request[Q, A]
	maxBatch int // most requests in a batch
}

type request[Q, A any] struct {
	question Q
	answer   chan<- answer[A] // buffered, so that sending never blocks
}

type answer[A any] struct {
	value A
	err   error
}

func newQueue[Q, A any](maxBatch int) *queue[Q, A] {
	return &queue[Q, A]{waiting: make(chan request[Q, A]), maxBatch: maxBatch}
}

// run answers requests until ctx ends. Several goroutines may run a queue; batch returns an answer to each question.
func (q *queue[Q, A]) run(ctx context.Context, batch func([]Q) ([]A, error)) {
	for {
		requests := q.nextBatch(ctx)
		if requests == nil {
			return
		}
		questions := make([]Q, len(requests))
		for i, r := range requests {
			questions[i] = r.question
		}
		values, err := batch(questions)
		for i, r := range requests {
			a := answer[A]{err: err}
			if err == nil {
				a.value = values[i]
			}
			r.answer <- a
		}
	}
}

// nextBatch waits for a request, and returns it with the others that are waiting. It returns nil if ctx ends first.
func (q *queue[Q, A]) nextBatch(ctx context.Context) (requests []request[Q, A]) {
	select {
	case r := <-q.waiting:
		requests = append(requests, r)
	case <-ctx.Done():
		return nil
	}
	for len(requests) < q.maxBatch {
		select {
		case r := <-q.waiting:
			requests = append(requests, r)
		default:
			return requests
		}
	}
	return requests
}

// ask returns the answer to a question, or ctx's error.
func (q *queue[Q, A]) ask(ctx context.Context, question Q) (value A, err error) {
	answered := make(chan answer[A], 1)
	select {
	case q.waiting <- request[Q, A]{question, answered}:
	case <-ctx.Done():
		return value, ctx.Err()
	}
	select {
	case a := <-answered:
		return a.value, a.err
	case <-ctx.Done():
		return value, ctx.Err()
	}
}
