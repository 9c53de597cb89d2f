"""Have the API server of each version judge every object in the input of `lab try`."""
