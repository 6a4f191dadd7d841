package allreduce

import (
	"context"
	"fmt"
	"math"

	"github.com/metrixml/metrix/run"
)

// A finite float32 is an integer of at most 277 bits, times 2^-149. Sum writes that integer in base 2^digitBits, so digit k has the
// unit 2^(k*digitBits - 149). The digits of a negative number are all negated. Each is held in an int64, whose spare bits let many
// digits be added without a carry.
//
// A sum has three stages. The ranks agree on the digits that any summand uses, which are two or three for usual gradients. They add up
// those digits by a reduce-scatter. Each rank then rounds its part of the elements, and an all-gather shares the results.
const (
	digitBits        = 40
	mostDigits       = 7       // digits that cover all 277 bits
	mostSummands     = 1 << 22 // limit for all ranks together, so that no sum of digits overflows
	elementsPerPiece = 1 << 18 // elements that are summed at a time, which bounds the memory
)

// Sum writes to dst the sum of the summands of all ranks, element by element. A rank may give any number of summands, each as
// long as dst, and dst may be one of them. The sum is exact until it is rounded to float32 at the end, so its bits depend neither on
// the order of the summands nor on which rank has which. For the same result with any number of ranks, give one summand for each
// shard of the work, and do not add them up before. step and phase label the collective, and must be the same on all ranks.
//
// If a summand of any rank has another length, NaN or an infinity, or if a sum is beyond the range of float32, all ranks return an
// error that says so. Unlike an [*Error], it leaves the ring usable. After any error dst is undefined.
func (r *Ring) Sum(ctx context.Context, step run.Step, phase string, dst []float32, summands [][]float32) error {
	digits, err := r.agreeOnDigits(ctx, step, phase, len(dst), summands)
	if err != nil {
		return err
	}
	sums := make([]int64, min(len(dst), elementsPerPiece)*digits.count)
	for lo := 0; lo < len(dst); lo += elementsPerPiece {
		piece := dst[lo:min(lo+elementsPerPiece, len(dst))]
		sums = sums[:len(piece)*digits.count]
		clear(sums)
		for _, x := range summands {
			digits.add(sums, x[lo:lo+len(piece)])
		}
		if err := r.sumDigits(ctx, step, phase, piece, sums, digits); err != nil {
			return err
		}
		for i, sum := range piece {
			if math.IsInf(float64(sum), 0) {
				return fmt.Errorf("ring: sum of %s at step %d: element %d overflows float32; scale the summands down", phase, step, lo+i)
			}
		}
	}
	return nil
}

// sumDigits adds up the digits of all ranks. Each rank rounds a part of the elements to float32, and all ranks get the results in dst.
// sums has this rank's digits, digits.count for each element of dst.
func (r *Ring) sumDigits(ctx context.Context, step run.Step, phase string, dst []float32, sums []int64, digits digitRange) error {
	firstElement := func(rank int) int { return len(dst) * rank / r.cfg.World }
	parts, digitParts := make([]int, r.cfg.World), make([]int, r.cfg.World) // each rank's numbers of elements and of digits
	for rank := range parts {
		parts[rank] = firstElement(rank+1) - firstElement(rank)
		digitParts[rank] = parts[rank] * digits.count
	}
	// Afterwards, this rank's part of sums has the total over all ranks.
	if err := r.ReduceScatterInt64(ctx, step, phase, sums, digitParts); err != nil {
		return err
	}
	ownRank := int(r.cfg.Rank)
	for i := firstElement(ownRank); i < firstElement(ownRank+1); i++ {
		dst[i] = digits.toFloat32(sums[i*digits.count:][:digits.count])
	}
	return r.AllGather(ctx, step, phase, dst, parts)
}

// These are the indices in the report that a rank sends the others about its summands. The values are integers, held as float32 for
// AllGather. If all summands are zero, the lowest digit is above the highest.
const (
	lowestDigit  = iota // index of the lowest digit that a summand uses
	highestDigit        // index of the highest one
	summandCount
	wrongLength  // number of a summand with another length, from 1; 0 for none
	notFinite    // number of a summand with NaN or an infinity, from 1; 0 for none
	reportFields // length of a report
)

// reportOn returns this rank's report on its summands, which should have n elements each.
func reportOn(summands [][]float32, n int) (report [reportFields]float32) {
	lowest, highest := mostDigits, 0
	for i, x := range summands {
		if len(x) != n {
			report[wrongLength] = float32(i + 1)
		}
		for _, v := range x {
			// v-v is 0 for a finite v, and NaN for NaN and the infinities.
			if v-v != 0 {
				report[notFinite] = float32(i + 1)
			} else if v != 0 {
				_, shift := decompose(v)
				// The mantissa occupies the bits from shift to shift+23.
				lowest, highest = min(lowest, shift/digitBits), max(highest, (shift+23)/digitBits)
			}
		}
	}
	report[lowestDigit], report[highestDigit], report[summandCount] = float32(lowest), float32(highest), float32(len(summands))
	return report
}

// agreeOnDigits returns the digits that the summands of all ranks need, or the same error on all ranks. n is the length that
// each summand should have. If all summands are zero, the range is empty.
func (r *Ring) agreeOnDigits(ctx context.Context, step run.Step, phase string, n int, summands [][]float32) (digitRange, error) {
	reports, parts := make([]float32, r.cfg.World*reportFields), make([]int, r.cfg.World)
	for rank := range parts {
		parts[rank] = reportFields
	}
	own := reportOn(summands, n)
	copy(reports[int(r.cfg.Rank)*reportFields:], own[:])
	// Ranks compare the phases of their collectives. With n in the phase, they also compare their lengths of dst.
	if err := r.AllGather(ctx, step, fmt.Sprintf("%s, %d floats", phase, n), reports, parts); err != nil {
		return digitRange{}, err
	}
	lowest, highest, count := mostDigits, 0, 0
	for rank := range parts {
		report := reports[rank*reportFields:]
		switch {
		case report[wrongLength] > 0:
			return digitRange{}, fmt.Errorf("ring: sum of %s at step %d: summand %v of rank %d does not have the %d elements of the result", phase, step, report[wrongLength]-1, rank, n)
		case report[notFinite] > 0:
			return digitRange{}, fmt.Errorf("ring: sum of %s at step %d: summand %v of rank %d holds NaN or an infinity", phase, step, report[notFinite]-1, rank)
		}
		lowest, highest = min(lowest, int(report[lowestDigit])), max(highest, int(report[highestDigit]))
		count += int(report[summandCount])
	}
	if count > mostSummands {
		return digitRange{}, fmt.Errorf("ring: sum of %s at step %d: the ranks have %d summands; the limit is %d", phase, step, count, mostSummands)
	}
	return digitRange{first: lowest, count: max(0, highest-lowest+1)}, nil
}

// decompose writes the magnitude of a finite v as mantissa x 2^(shift - 149). The mantissa has at most 24 bits.
func decompose(v float32) (mantissa int64, shift int) {
	bits := math.Float32bits(v)
	mantissa, exponent := int64(bits&(1<<23-1)), int(bits>>23&0xff)
	if exponent == 0 { // a subnormal number
		return mantissa, 0
	}
	return mantissa | 1<<23, exponent - 1 // with the implicit leading bit
}

// digitRange is the digits that are kept of each element: count of them, from the index first upwards.
type digitRange struct{ first, count int }

// add adds the digits of x to sums, which has d.count digits for each element. A mantissa falls into one digit or two adjacent ones.
func (d digitRange) add(sums []int64, x []float32) {
	for i, v := range x {
		if v == 0 {
			continue
		}
		mantissa, shift := decompose(v)
		mantissa <<= shift % digitBits // This aligns it with the digit shift/digitBits, and fills at most 63 bits.
		low, high := mantissa&(1<<digitBits-1), mantissa>>digitBits
		if v < 0 {
			low, high = -low, -high
		}
		at := i*d.count + shift/digitBits - d.first
		sums[at] += low
		if high != 0 { // Otherwise the next digit may lie outside the range.
			sums[at+1] += high
		}
	}
}

// toFloat32 returns the value of the summed digits of one element. It first carries, so that the magnitude of each digit is at most half
// a unit of the next. No digit can then cancel a higher one, and float64 is precise enough for their sum.
func (d digitRange) toFloat32(sums []int64) float32 {
	value, carry := 0.0, int64(0)
	for k, sum := range sums {
		sum += carry
		carry = (sum + 1<<(digitBits-1)) >> digitBits // sum in units of the next digit, rounded to the nearest
		digit := sum - carry<<digitBits
		value += math.Ldexp(float64(digit), (d.first+k)*digitBits-149)
	}
	return float32(value + math.Ldexp(float64(carry), (d.first+d.count)*digitBits-149))
}
