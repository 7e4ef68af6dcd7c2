# Reads the code blocks of the manual, so that tests can run them.
# shellcheck shell=bash

# code_in prints the blocks below a heading and its subheadings, and fails if there are none. The
# heading "" means the whole page. A block in a list loses its indentation.
code_in() { # $1: page, $2: heading, $3: language or "any"
  awk -v heading="$2" -v language="$3" '
    /^ *```/ {
      inside = !inside
      indent = index($0, "`")
      wanted = inside && (level || heading == "") && (language == "any" || substr($0, indent + 3) == language)
      next
    }
    !inside && /^#+ / {
      if (length($1) <= level) level = 0
      if (substr($0, length($1) + 2) == heading) level = length($1)
    }
    wanted { found = 1; print substr($0, indent) }
    END { exit !found }' "$1"
}

manual_root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)

# block prints the code block that follows the line <!-- block: NAME --> in the README or the manual.
block() { # $1: name
  awk -v label="<!-- block: $1 -->" '
    /^ *```/ {
      if (wanted) exit
      wanted = labelled
      indent = index($0, "`")
      next
    }
    wanted { found = 1; print substr($0, indent) }
    { labelled = index($0, label) }
    END {
      if (!found) print "no code block follows " label >"/dev/stderr"
      exit !found
    }' "$manual_root"/README.md "$manual_root"/docs/{operating,using}/*.md
}
