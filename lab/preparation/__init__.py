"""What a user's pods need and the article's do not. The harness reaches this package only through hook.py."""
