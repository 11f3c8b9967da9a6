"""Makes the input of a service: copies of the seed file's records, each with its own ids."""
