"""Have the API server judge a pod as it was written, and try its replicas under their quotas."""
