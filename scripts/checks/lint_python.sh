# ruff and mypy find nothing in Python.
# Needs: ruff mypy newest-python

ruff check --no-cache --extend-exclude examples/testdata/limiters.py,examples/testdata/sentinel.py . # older than the linter
# The types of urllib3 come from newest-python.
mypy --strict --cache-dir "$TEST_WORK/mypy" --python-version 3.10 --python-executable "$(command -v newest-python)" \
  examples/*.py sdk/python/tally_sdk sdk/python/tests/typed.py
