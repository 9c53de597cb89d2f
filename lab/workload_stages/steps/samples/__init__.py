"""Record and parse the values over time that ``sample = true`` adds to the steps stage."""
