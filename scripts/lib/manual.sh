# Reads the code blocks of the manual, so that tests can run them.
# shellcheck shell=bash

# code_in prints the blocks below a heading and its subheadings, and fails if there are none. The
# heading "" means the whole page. A block in a list loses its indentation.
code_in() { # $1: page, $2: heading, $3: language or "any", $4: number of the only block to print
  awk -v heading="$2" -v language="$3" -v number="${4:-0}" '
    /^ *```/ {
      inside = !inside
      indent = index($0, "`")
      wanted = inside && (level || heading == "") && (language == "any" || substr($0, indent + 3) == language)
      if (wanted && number && ++count != number) wanted = 0
      next
    }
    !inside && /^#+ / {
      if (length($1) <= level) level = 0
      if (substr($0, length($1) + 2) == heading) level = length($1)
    }
    wanted { found = 1; print substr($0, indent) }
    END { exit !found }' "$1"
}

# block prints a block by its position in a section, which must be listed in sections.txt. It needs
# steps.sh.
block() { # $1: page, relative to docs/operating, $2: heading, $3: number of the block
  cut -d ' ' -f 2- scripts/lib/sections.txt | grep -qFx "$1 $2" || fail "add $1 $2 to scripts/lib/sections.txt"
  code_in "docs/operating/$1" "$2" any "$3" || fail "$1 has no block $3 below $2"
}
