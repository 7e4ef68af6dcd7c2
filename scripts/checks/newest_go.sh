# The same as unit, with the newest release of Go.

use_newest_go
. scripts/checks/unit.sh
