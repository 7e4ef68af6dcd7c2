# Builds Tally from this checkout, and starts three nodes on localhost:8101 to 8103:
#
#   docker compose up
#
# To run an existing image instead, tag it as tally:local. Compose builds only if that is missing.
name: tally

x-local: &local
  image: tally:local
  pull_policy: never

services:
  n1:
    <<: *local
    build: . # for all nodes, because parallel builds of one image can conflict
    extends: {file: deploy/compose/compose.yaml, service: n1}
  n2:
    <<: *local
    extends: {file: deploy/compose/compose.yaml, service: n2}
  n3:
    <<: *local
    extends: {file: deploy/compose/compose.yaml, service: n3}

volumes:
  n1:
  n2:
  n3:
