"""The input of a service: copies of the seed, each with its own ids."""
