env:
  FORMAT: csv
