// Package report puts runs side by side: their scores in tables and plots, and pages with their curves.
package report
