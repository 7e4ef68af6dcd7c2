# ruff and mypy find nothing in Python.
# Needs: ruff mypy

ruff check --no-cache --extend-exclude examples/testdata/limiters.py,examples/testdata/sentinel.py . # older than the linter
mypy --strict --cache-dir "$TEST_WORK/mypy" examples/*.py
