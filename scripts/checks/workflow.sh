# actionlint finds nothing in the workflows for GitHub.
# Needs: actionlint

actionlint .github/workflows/*.yml
