// Package report writes the report of a run, and puts runs side by side in tables, plots and pages.
package report
