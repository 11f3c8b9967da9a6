"""Makes a service's input: the records of the --seed file, with fresh ids for each round."""
