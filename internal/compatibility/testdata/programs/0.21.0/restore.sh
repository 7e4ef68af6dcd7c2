# A job restores a backup into a data directory that keeps its old data in the subdirectory "old".
tally set restored likes=5
tally backup tally.backup
mkdir -p data/old
cp tally.backup data/old/kept
tally restore - --node-id n1 --data-dir data <tally.backup
[ -s data/node.json ]
cmp tally.backup data/old/kept
