#!/usr/bin/env bash
# Prints the version of the program, the packages, the image and the chart.
exec cat "$(dirname "$0")/../VERSION"
