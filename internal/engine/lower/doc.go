// Package lower holds what engines that plan their work ahead have in common: memory whose buffers get
// their places once, pieces of memory that go round, and programs that are kept.
package lower
