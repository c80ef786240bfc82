#!/usr/bin/env python3
"""Checks the table after the faults, when any error is a failure."""

from helper_table import check

check()
