#!/bin/sh
# The runtime limits its heap to 75 % of the container's limit.
export DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1
exec /dotnet/dotnet /dotnet/Cache.dll
