#!/bin/sh
# Prints 6,000 lines of VISITOR:PAGE in a few seconds: 3,000 views of /home, 2,000 of /docs and 1,000 of /pricing.
for visitor in $(seq 1000); do
	sleep 0.002
	printf "visitor$visitor:%s\n" /home /docs /home /docs /home /pricing
done
