# The Java example counts exactly under real faults, and counts twice without its idempotency keys.
# Needs: linux javac jackson

jackson=$(printf ':/usr/share/java/jackson-%s.jar' core databind annotations)
compile() { javac --release 17 -encoding UTF-8 -Xlint:all,-path -Werror -cp "$jackson" -d "$TEST_WORK/$1" "${@:2}"; } # $1: folder, then sources

build_tally
secret=$TEST_WORK/java-secret
(umask 077 && head -c 48 /dev/urandom | base64 >"$secret")
TALLY_TOKEN=$("$TEST_TALLY" token --secret-file "$secret" --user me --role admin)
export TALLY_TOKEN

under_faults() { # $1: folder of the classes, then flags of jepsen-lite
  scripts/jepsen-lite.sh --out "$TEST_WORK/$1-run" --time 30s --interval 3s --lose-responses 6s \
    --node-flags "--identity jwt --jwt-secret-file $secret" \
    --exec "java -XX:ActiveProcessorCount=8 -cp $TEST_WORK/$1$jackson UnderFaults $secret" "${@:2}"
}

compile java examples/java/Tally.java examples/testdata/UnderFaults.java
until_decided "$(first_seed)" under_faults java

mkdir -p "$TEST_WORK/keyless"
grep -v '"Idempotency-Key"' examples/java/Tally.java >"$TEST_WORK/keyless/Tally.java"
compile keyless "$TEST_WORK/keyless/Tally.java" examples/testdata/UnderFaults.java
code=0
until_decided "$(first_seed)" under_faults keyless >"$TEST_WORK/keyless/output" 2>&1 || code=$?
if [ $code != 1 ] || ! grep -r 'the count of worker' "$TEST_WORK/keyless/output" "$TEST_WORK/keyless-run"; then
  cat "$TEST_WORK/keyless/output"
  echo "without keys, jepsen-lite exited with $code; want the verdict invalid, because of a wrong count"
  exit 1
fi
