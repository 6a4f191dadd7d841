// Package command is the commands of metrix: their flags, what they ask other packages for, and what they print.
package command
