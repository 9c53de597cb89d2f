"""The text of a claim that is falsified unless its prediction is true."""

CLAIM = """
```yaml
id: {name}
stage: {stage}
title: {name}
when: "True"
predict: "{prediction}"
falsify: "not ({prediction})"
```
"""
