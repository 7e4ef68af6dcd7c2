# The Python client, with scripted nodes and under real faults.
# Needs: linux oldest-python newest-python oldest-asyncio-python asyncio-python openssl

export PYTHONPATH=$PWD/sdk/python PYTHONDONTWRITEBYTECODE=1
for python in oldest-python newest-python; do
  "$python" -m unittest discover --start-directory sdk/python/tests
done
for python in oldest-asyncio-python asyncio-python; do
  "$python" -m unittest discover --start-directory sdk/python/tests --pattern with_asyncio.py
done
until_decided "$(first_seed)" scripts/jepsen-lite.sh --out "$TEST_WORK/python" --time 30s --interval 3s \
  --lose-responses 4s --exec 'newest-python sdk/python/tests/under_faults.py'
