# ruff and mypy find nothing in Python.
# Needs: ruff mypy asyncio-python

ruff check --no-cache --extend-exclude examples/testdata/limiters.py,examples/testdata/sentinel.py . # older than the linter
# The types of the libraries come from asyncio-python.
mypy --strict --cache-dir "$TEST_WORK/mypy" --python-version 3.10 --python-executable "$(command -v asyncio-python)" \
  examples/*.py sdk/python/tally_sdk sdk/python/tests/typed.py
MYPYPATH=sdk/python mypy --strict --cache-dir "$TEST_WORK/mypy" --python-executable "$(command -v asyncio-python)" \
  --python-version 3.11 examples/gateway/gateway.py bench/clients/python.py
