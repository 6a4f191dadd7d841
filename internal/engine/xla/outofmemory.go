package xla

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// failedAllocation matches the errors of XLA's allocator, and the size that they name, such as 306.25MiB.
var failedAllocation = regexp.MustCompile(`(?:Out of memory while trying to allocate|Failed to allocate request)(?: for)? ?([0-9.]*)([KMGT]?)`)

// requestedBytes returns the size of a failed allocation, or 0 if the message does not say.
func requestedBytes(message string) (bytes float64, failed bool) {
	m := failedAllocation.FindStringSubmatch(message)
	if m == nil {
		return 0, false
	}
	number, _ := strconv.ParseFloat(m[1], 64)
	return math.Ldexp(number, 10*strings.Index(" KMGT", m[2])), true
}

// advise adds the cause and the remedy to the error of a failed allocation. figure is client.memoryFigure, and lowered is the bytes
// by which other processes have lowered the allocator's limit.
//
// A run that exceeds the limit of an empty GPU would do so on any GPU of that model, so the user must correct it, and it is not retried.
// Below that limit, the GPU lacks memory that it should have. That is a failure of this worker alone.
func advise(err error, figure func(int) int64, lowered int64) error {
	var cause *Error
	if !errors.As(err, &cause) {
		return err
	}
	bytes, failed := requestedBytes(cause.Message)
	if !failed {
		return err
	}
	held := max(figure(poolBytes), figure(peakBytes))
	if float64(held)+bytes < float64(figure(limitBytes)) {
		return fmt.Errorf("the driver is out of memory, although this process holds only %s; stop other processes that nvidia-smi shows on this GPU (%w)",
			usertext.Bytes(held), err)
	}
	if float64(held)+bytes < float64(figure(limitBytes)+lowered) {
		return fmt.Errorf("the GPU is out of memory, because other processes hold %s of it; stop other processes that nvidia-smi shows on this GPU, or use another (%w)",
			usertext.Bytes(lowered), err)
	}
	return usererror.Mark(fmt.Errorf("the GPU is out of memory; train with a smaller batch.micro (%w)", err))
}
