# Each fuzz target runs for 10 seconds.

fuzz_time=10s . scripts/checks/fuzz.sh
