#!/bin/sh
# Download the remote dependencies of every Helm chart below the working directory.
# For a private source, first run `helm registry login`, or `helm repo add` with your credentials.
# If a download fails, the script continues, and the lab names that chart.
remote='(https?|oci)://'
find . \( -name Chart.yaml -o -name requirements.yaml \) -exec grep -lE "repository: .*$remote" {} + |
while read -r file; do
  chart=$(dirname "$file")
  # With a Chart.lock, helm uses only repositories that were added.
  for url in $(helm dependency list --max-col-width 999 "$chart" | grep -oE 'https?://[^[:space:]]+'); do
    helm repo add --force-update "$(echo "$url" | tr -c 'a-zA-Z0-9\n' -)" "$url"
  done
  helm dependency build --skip-refresh "$chart" || echo "Could not build $chart"
done
