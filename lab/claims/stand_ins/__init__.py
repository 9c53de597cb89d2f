"""Find out whether a verdict rests on a stand-in: something that the lab does in place of a cluster.

For example, the lab runs ``sleep`` in place of a pod's program, so it cannot tell whether that program restarts. A
verdict that has read such a value is UNKNOWN.
"""
