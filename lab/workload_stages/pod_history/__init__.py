"""What the watch and steps stages share, and the tools read too: the timeline and the record of a container."""
