#!/bin/sh
exec node /programs/cache.js
