"""The stages' tables for several versions, which all reports share."""
