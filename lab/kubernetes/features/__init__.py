"""The feature gates of a release and of its components."""
