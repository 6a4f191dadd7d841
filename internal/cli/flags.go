package cli

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Setting returns a parser, for pflag's Func, of a repeatable key=value flag. It appends each value to list.
func Setting(list *[]string) func(string) error {
	return func(text string) error {
		if !strings.Contains(text, "=") {
			return errors.New("write it as key=value without spaces, such as optimizer.lr=1e-3")
		}
		*list = append(*list, text)
		return nil
	}
}

// MaxThreads is the upper limit of --threads and of a recipe's engine.threads.
const MaxThreads = 1024

// Threads returns the parser of --threads, for pflag's Func. least is the lowest valid value: 0 for a command in which 0
// means the default, and otherwise 1.
func Threads(n *int, least int) func(string) error {
	return func(text string) error {
		x, err := strconv.Atoi(text)
		if err != nil || x < least || x > MaxThreads {
			return fmt.Errorf("it must be a whole number from %d to %d", least, MaxThreads)
		}
		*n = x
		return nil
	}
}

// Positive returns a parser, for pflag's Func, of a flag that is a whole number of 1 or more.
func Positive(n *int) func(string) error {
	return func(text string) error {
		x, err := strconv.Atoi(text)
		if err != nil || x < 1 {
			return errors.New("it must be a whole number of 1 or more")
		}
		*n = x
		return nil
	}
}
