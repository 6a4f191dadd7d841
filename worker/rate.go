package worker

import "time"

// rate measures images per second over the last steps.
type rate struct {
	times  []time.Time // when each step ended, the oldest first
	images []int       // images of each step
}

// rateWindow is the number of steps a rate looks back.
const rateWindow = 20

func (r *rate) add(at time.Time, images int) {
	r.times, r.images = append(r.times, at), append(r.images, images)
	if n := len(r.times); n > rateWindow {
		r.times, r.images = r.times[n-rateWindow:], r.images[n-rateWindow:]
	}
}

// skip excludes the time since the last step from the rate, such as the time of an evaluation.
func (r *rate) skip(now time.Time) {
	if len(r.times) == 0 {
		return
	}
	pause := now.Sub(r.times[len(r.times)-1])
	for i := range r.times {
		r.times[i] = r.times[i].Add(pause)
	}
}

// fasterThan reports whether a full window of steps took less than the given time per step on average.
func (r *rate) fasterThan(step time.Duration) bool {
	n := len(r.times)
	return n == rateWindow && r.times[n-1].Sub(r.times[0]) < time.Duration(n-1)*step
}

// perSecond returns the rate, or 0 before the second step. The first step only marks the start, so its images do not count.
func (r *rate) perSecond() float64 {
	n := len(r.times)
	if n < 2 {
		return 0
	}
	images := 0
	for _, k := range r.images[1:] {
		images += k
	}
	if d := r.times[n-1].Sub(r.times[0]).Seconds(); d > 0 {
		return float64(images) / d
	}
	return 0
}
