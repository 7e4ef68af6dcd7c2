# Sets the flags with which all scripts build. Each other set of flags compiles all libraries again.
# shellcheck shell=bash

export CGO_ENABLED=0
GOFLAGS=$(go env GOFLAGS)
case " $GOFLAGS " in
  *" -trimpath "*) ;;
  *) GOFLAGS="-trimpath $GOFLAGS" ;;
esac
export GOFLAGS
