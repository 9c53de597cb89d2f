env:
- {name: TARGET, value: disk}
