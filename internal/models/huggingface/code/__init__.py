"""The model code that exports with inner blocks include."""
