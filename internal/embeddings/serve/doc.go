// Package serve uses a trained network: it embeds pictures, finds the nearest images of a file of vectors, and answers such
// questions over HTTP.
package serve
