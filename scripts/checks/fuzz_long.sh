# Each fuzz target runs for a minute.

fuzz_time=1m . scripts/checks/fuzz.sh
