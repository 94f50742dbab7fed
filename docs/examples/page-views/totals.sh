#!/bin/sh
# Prints each page's latest committed total, and its number of records in view-counts.
millrace consume view-counts --format '%k %v\n' |
	awk '{ total[$1] = $2; records[$1]++ } END { for (page in total) print page, "total=" total[page], "records=" records[page] }' | sort
