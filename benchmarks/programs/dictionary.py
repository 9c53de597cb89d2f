"""Keep 400 MiB in a dictionary, and read its entries out of order."""

ENTRIES = 700_000

cache = {key: b"%500d" % key for key in range(ENTRIES)}
print(sum(len(cache[read * 7919 % ENTRIES]) for read in range(ENTRIES)))
