"""The steps stage: actions on running pods over time."""
