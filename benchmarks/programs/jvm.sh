#!/bin/sh
# The JVM derives the size of its heap from the limit.
exec java -XX:MaxRAMPercentage=75 -cp /programs Cache
