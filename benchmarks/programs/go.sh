#!/bin/sh
exec /programs/table
