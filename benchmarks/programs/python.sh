#!/bin/sh
exec python3 /programs/dictionary.py
