#!/bin/sh
exec /programs/calls
